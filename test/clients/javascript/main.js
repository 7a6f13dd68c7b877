// Runs the stories. Most of them wait for timers, so several run at once.

import { test } from "node:test";
import cluster from "./cluster.js";
import locks from "./locks.js";
import requests from "./requests.js";
import watches from "./watches.js";

// Early versions of Node.js 18 lack these.
Reflect.deleteProperty(globalThis, "crypto");
Reflect.deleteProperty(AbortSignal, "any");

const stories = Object.entries({ ...cluster, ...locks, ...watches, ...requests });
test("client", { concurrency: 16 }, (t) =>
  Promise.all(stories.map(([name, story]) => t.test(name, { timeout: 60_000 }, story))));
