// The consumer of ../stages_test.go.

import process from "node:process";
import { createInterface } from "node:readline";
import { Client } from "../../../clients/javascript/fencekv.js";

const input = createInterface({ input: process.stdin });
const verdicts = input[Symbol.asyncIterator]();
const stop = new AbortController();
process.on("SIGTERM", () => stop.abort());
let verdict;

async function report({ keys }) {
  console.log(JSON.stringify(Object.fromEntries(keys.map(({ key, value }) => [key, value]))));
  verdict = (await verdicts.next()).value;
  if (!["accept", "crash"].includes(verdict)) throw new RangeError(verdict);
}

const options = { prefix: "app/", report, name: "JavaScript", signal: stop.signal };
for await (const { storeRevision } of Client.fromEnv().follow(options)) {
  if (verdict !== "accept") throw new Error(`${verdict} at revision ${storeRevision}`);
}
input.close();
process.stdin.destroy();
