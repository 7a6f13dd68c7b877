// A process that loses its lock, and must know it at once. Afterwards it must end by itself.

import assert from "node:assert/strict";
import { once } from "node:events";
import process from "node:process";
import { Client } from "fencekv";

const [endpoint, key, fault] = process.argv.slice(2);
const kv = new Client(endpoint);
const lock = await kv.lock(key, { ttlMs: fault === "suspend" ? 600_000 : 5000 });
const { signal, token } = lock;
await new Promise((resolve) => process.send("locked", resolve));

const { now } = Date;
switch (fault) {
  case "stop":
    process.kill(process.pid, "SIGSTOP");
    assert.equal(signal.aborted, true);
    await assert.rejects(kv.put(key, "late", { token }), { code: "stale_owner" });
    break;
  case "block":
    Date.now = () => now() - 3_600_000; // setting the clock back must not help
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000);
    assert.throws(() => signal.throwIfAborted(), /event loop was blocked/);
    break;
  case "suspend":
    Date.now = () => now() + 3_600_000; // only the wall clock runs during a suspend
    await once(signal, "abort");
}
assert.equal(lock.remainingMs, 0);
await assert.rejects(lock.put(key, "late"), { code: "lock_lost" });
