// Measures the JavaScript client of fencekv or etcd in a closed loop. See languages.go.

import { randomBytes } from "node:crypto";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../clients/javascript/fencekv.js";

const { Etcd3 } = createRequire(import.meta.url)("etcd3"); // import ignores NODE_PATH

/** @typedef {(key: string) => Promise<unknown>} Operation */

/** @type {Record<string, (leader: string, value: Uint8Array) => Record<string, Operation>>} */
const STORES = {
  fencekv(leader, value) {
    const kv = new Client(leader);
    return { "linearizable read": (key) => kv.get(key), "plain put": (key) => kv.put(key, value) };
  },
  etcd(leader, value) {
    const kv = new Etcd3({ hosts: leader });
    const read = async (key) => {
      if (!(await kv.get(key).buffer())) throw new Error(`${key} is missing`);
    };
    return { "linearizable read": read, "plain put": (key) => kv.put(key).value(value).exec() };
  },
};

/** @param {string[]} plan */
async function measure([store, leader, kind, callers, prefix, keys, size, warmup, seconds]) {
  const operate = STORES[store](leader, randomBytes(Number(size)))[kind];
  const millis = [];
  let running = true;
  const loops = Array.from({ length: Number(callers) }, async () => {
    while (running) {
      const sent = performance.now();
      await operate(prefix + Math.floor(Math.random() * Number(keys)));
      millis.push(performance.now() - sent);
    }
  });
  await sleep(Number(warmup) * 1000);
  const first = millis.length;
  const before = process.cpuUsage();
  await sleep(Number(seconds) * 1000);
  const { user, system } = process.cpuUsage(before);
  const measured = millis.slice(first);
  running = false;
  await Promise.all(loops);
  return { Sent: millis.length, CPU: (user + system) / 1e6, Millis: measured };
}

if (process.argv.length > 2) console.log(JSON.stringify(await measure(process.argv.slice(2))));
