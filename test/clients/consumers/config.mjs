// The program of ../config_test.go.

import { execFileSync } from "node:child_process";
import process from "node:process";
import { createInterface } from "node:readline";
import { Client } from "../../../clients/javascript/fencekv.js";

const { LAYERS, OPTIONAL, NAME: name, CACHE: cache, RETRY_MS, TIMEOUT_MS } = process.env;
const input = createInterface({ input: process.stdin });
const verdicts = input[Symbol.asyncIterator]();
const show = (event, { mode, db }) => console.log(`${event} ${mode} ${db.id}`);
let verdict;
let failures = 0; // that the listener still has to give

async function check(document) {
  show("check", document);
  verdict = (await verdicts.next()).value;
  if (verdict?.startsWith("fail ")) failures = Number(verdict.slice("fail ".length));
  else if (!["accept", "crash"].includes(verdict)) throw new RangeError(verdict);
}

function onChange(document) {
  show(document.used ? "reuse" : "change", document);
  document.used = true;
  if (verdict === "crash") {
    setTimeout(() => {
      throw new Error("crash");
    });
  }
  if (failures === 0) return undefined;
  failures--;
  if (failures > 0) throw new Error("halfway"); // so that "fail 2" has an exception and a rejection
  return Promise.reject(new Error("halfway"));
}

const kv = Client.fromEnv({ timeoutMs: Number(TIMEOUT_MS) });
const optional = OPTIONAL.split(",").filter(Boolean);
const options = { optional, name, cache, check, retryCheckForMs: Number(RETRY_MS), onChange };
if (process.env.ANY_CACHE) options.strictCache = false;
const config = await kv.config(LAYERS.split(","), options).catch((error) => {
  console.log(`failed ${error.code ?? "other"}`);
  throw error;
});
process.on("SIGTERM", async () => {
  await config.close();
  show("stopped", config.current);
  input.close();
  process.stdin.destroy();
});
if (process.env.FORK) execFileSync("true");
show("started", config.current);
