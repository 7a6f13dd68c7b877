// The program of TestNext. It builds and runs the application in the folder app.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { env, execPath, exit } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "fencekv";

const started = await fetch(`${env.FENCEKV_TEST_DRIVER}/clusters`, { method: "POST" });
const { endpoints } = await started.json();
const kv = new Client(endpoints, { timeoutMs: 30_000 });
await kv.put("title", "at the build");

let healthStatus = 200;
const healthz = http.createServer((_, response) => response.writeHead(healthStatus).end());
await once(healthz.listen(0, "127.0.0.1"), "listening");
env.HEALTH_URL = `http://127.0.0.1:${healthz.address().port}/healthz`;

/** @param {string[]} args */
function startNext(...args) {
  return spawn(execPath, ["../node_modules/next/dist/bin/next", ...args], {
    cwd: "app",
    env: { ...env, FENCEKV_ADDR: endpoints.join() },
    stdio: ["ignore", "pipe", "inherit"],
  });
}

const build = startNext("build", "--no-lint");
build.stdout.on("data", (text) => console.log(String(text)));
assert.deepEqual(await once(build, "exit"), [0, null], "the build has failed");

const server = startNext("start", "--hostname", "127.0.0.1", "--port", "0");
const origin = await new Promise((resolve) => {
  let output = "";
  server.stdout.on("data", (text) => {
    output += text;
    if (output.includes("Ready")) resolve(output.match(/http:\/\/127\.0\.0\.1:\d+/)?.[0]);
  });
});

/** @param {string} path */
async function visit(path) {
  const response = await fetch(`${origin}/${path}`);
  return response.ok ? response.text() : `status ${response.status}`;
}

/** Returns the response to the last of four increments. @param {string} key is also the route */
async function countToFour(key) {
  await kv.put(key, "0");
  for (let count = 1; count < 4; count++) await visit(key);
  return visit(key);
}

/** @param {string} path */
async function titleOf(path) {
  return (await visit(path)).match(/<body>([^<]*)/)?.[1];
}

/**
 * Returns the states of the consumers, once all have the wanted one or a minute has passed.
 * @param {string} wanted
 */
async function awaitConsumers(wanted) {
  for (let tries = 0; ; tries++) {
    const { keys } = await kv.list({ prefix: "rollouts/", values: true });
    const states = keys.map(({ value }) => JSON.parse(value ?? "{}").state);
    if (tries === 240 || states.every((state) => state === wanted)) return states;
    await sleep(250);
  }
}

/** Lets a page and a handler each start a config with a health check, which then gets a 503. */
async function turnSick() {
  for (const kind of ["page", "route"]) {
    await kv.put(`${kind}/title`, kind);
    await visit(`checked-${kind}`);
  }
  const before = await awaitConsumers("healthy");
  healthStatus = 503;
  return [...before, ...(await awaitConsumers("refused"))];
}

const CACHE = "app/.next/cache/fetch-cache";
await kv.put("title", "later");
assert.deepEqual({
  staticPage: await titleOf("static"),
  dynamicPage: [await titleOf("dynamic"), await titleOf("dynamic")],
  plain: await countToFour("count/plain"),
  forced: await countToFour("forced"),
  option: await countToFour("count/option"),
  mock: await countToFour("count/mock"),
  dispatcher: await countToFour("count/dispatcher"),
  hold: await visit("hold"),
  checked: await turnSick(),
  storedResponses: fs.existsSync(CACHE) ? fs.readdirSync(CACHE).length : 0,
}, {
  staticPage: "at the build",
  dynamicPage: ["later!", "later!!"],
  plain: '{"count":4,"isWrapped":false}',
  forced: '{"count":4,"isWrapped":false}',
  option: '{"count":4,"isWrapped":true}',
  mock: '{"count":4,"isWrapped":true}',
  dispatcher: '{"count":4,"isWrapped":true}',
  hold: '{"rival":"lock_held"}',
  checked: ["healthy", "healthy", "refused", "refused"],
  storedResponses: 0,
});
server.kill();
exit(0);
