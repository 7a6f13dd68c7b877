// Runs the stories, or those whose names match the variable STORIES. Most of them wait for timers,
// so several run at once. Bun's node:test would neither do that nor say which one has failed.

import assert from "node:assert/strict";
import { env, exit, versions } from "node:process";
import { setTimeout } from "node:timers";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import busy from "./busy.js";
import cluster from "./cluster.js";
import conditions from "./conditions.js";
import config from "./config.js";
import connections from "./connections.js";
import documents from "./document.js";
import { isNode } from "./driver.js";
import encoding from "./encoding.js";
import endpoints from "./endpoints.js";
import health from "./health.js";
import history from "./history.js";
import locks from "./locks.js";
import register from "./register.js";
import requests from "./requests.js";
import stores from "./stores.js";
import watches from "./watches.js";

// The guide says that these runtimes lack these features.
if (!isNode) Reflect.deleteProperty(endpoints, "the first address of a name hangs");
if (!isNode) Reflect.deleteProperty(connections, "each rule holds in a simulated network");
if (!isNode) Reflect.deleteProperty(busy, "frameworks, slow reloads and error texts do no harm");
if (!isNode) Reflect.deleteProperty(busy, "a pause costs no connection"); // they don't tell
if (versions.deno) {
  Reflect.deleteProperty(connections, "a call that gives up leaves its handshake to the next one");
  Reflect.deleteProperty(busy, "few files and a frozen leader");
  Reflect.deleteProperty(busy, "waits rest until a file is free");
}

// The stories with short leases begin after the rush of starting the clusters.
const stories = Object.entries({
  ...cluster, ...endpoints, ...requests, ...stores, ...history, ...documents, ...watches,
  ...conditions, ...encoding,
  ...health,
  ...connections,
  ...config, ...register, ...busy, ...locks,
});
const chosen = stories.filter(([name]) => new RegExp(env.STORIES ?? "").test(name));
assert.ok(chosen.length > 0, "no story matches STORIES");
let failed = false;

async function runStory(name, story) {
  const ended = new AbortController();
  const { signal } = ended;
  const timeout = sleep(180_000, null, { signal }).then(() => assert.fail("timed out"));
  try {
    await Promise.race([timeout, story({ signal })]);
    console.log(`ok: ${name}`);
  } catch (error) {
    failed = true;
    console.log(`FAILED: ${name}\n${inspect(error)}`);
  }
  ended.abort();
}

// The busy programs come last, because they would take the processor from those with short leases.
for (const isBusy of [false, true]) {
  const queue = chosen.filter(([name]) => (name in busy) === isBusy).values();
  await Promise.all(Array.from({ length: 16 }, async () => {
    for (const [name, story] of queue) await runStory(name, story);
  }));
}
if (failed) exit(1);

setTimeout(() => {
  console.error("A lock, a timer or a connection keeps the process running.");
  exit(1);
}, 10_000).unref();
