// Usage: client.mjs URL put|lock KEY SECONDS. Prints the verdict.

import process from "node:process";

import { Client } from "../../../../clients/javascript/fencekv.js";

const [url, action, key, wait] = process.argv.slice(2);
const kv = new Client(url.split(","), { timeoutMs: action === "put" ? wait * 1000 : 60_000 });
const actions = {
  put: async () => (await kv.put(key, "v")).outcome,
  lock: () => kv.withLock(key, { waitMs: wait * 1000 }, (lock) => lock.token),
};
actions[action]()
  .catch((error) => (error.temporary || error.outcome === "unknown" ? error.outcome : error.code))
  .then((verdict) => process.stdout.write(`${verdict}\n`));
