// Runs the stories. Most of them wait for timers, so several run at once.

import { exit } from "node:process";
import { test } from "node:test";
import { setTimeout } from "node:timers";
import busy from "./busy.js";
import cluster from "./cluster.js";
import documents from "./document.js";
import { gates } from "./driver.js";
import endpoints from "./endpoints.js";
import history from "./history.js";
import locks from "./locks.js";
import register from "./register.js";
import requests from "./requests.js";
import stores from "./stores.js";
import watches from "./watches.js";

// Early versions of Node.js 18 lack these.
Reflect.deleteProperty(globalThis, "crypto");
Reflect.deleteProperty(AbortSignal, "any");

// The stories with short leases begin after the rush of starting the clusters.
const stories = Object.entries({
  ...cluster, ...endpoints, ...requests, ...stores, ...history, ...documents, ...watches,
  ...register, ...busy, ...locks,
});
test("client", { concurrency: 16 }, async (t) => {
  await Promise.all(stories.map(([name, story]) => t.test(name, { timeout: 180_000 }, story)));
  // Node.js 18 may keep the connection of an aborted request until its answer comes.
  await Promise.all(gates.map((gate) => gate.release()));
  setTimeout(() => {
    console.error("A lock, a timer or a connection keeps the process running.");
    exit(1);
  }, 10_000).unref();
});
