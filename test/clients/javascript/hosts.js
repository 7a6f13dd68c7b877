// One case for each thing that a framework, a program or a system does to the client in Node.js.
// It is a program, because it replaces the clock and fetch.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import dns from "node:dns";
import process from "node:process";
import { Client } from "fencekv";
import { Network, pass } from "./simulated.js";

const NODE = "http://127.0.0.1:1";
const TTL_MS = 15_000;

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// A node with one lease and one configuration. Its method fetch stands for the network.
class PlayedNode {
  leaseEndsAt = 0;
  renewalMs = 5; // until a renewal arrives
  #version = 1;
  #wakePoll = () => {};

  change() {
    this.#version++;
    this.#wakePoll();
  }

  /** @param {string | Request} target @param {RequestInit} [init] */
  fetch = async (target, init) => {
    const request = new Request(target, init);
    const [, , route] = new URL(request.url).pathname.split("/");
    await sleep(route === "renew" ? this.renewalMs : 5);
    if (["acquire", "renew"].includes(route)) this.leaseEndsAt = Date.now() + TTL_MS;
    if (request.headers.get("If-None-Match") === `"${this.#version}"`) {
      await new Promise((resolve) => (this.#wakePoll = () => resolve(undefined)));
    }
    const revision = this.#version;
    const lease = { resource: "k", leaseId: "l", token: 1, ttlMs: TTL_MS, remainingMs: TTL_MS };
    const config = { document: { revision }, digest: `d${revision}`, etag: `"${revision}"` };
    const body = { ...(route === "config" ? config : lease), revision, store: "s", held: [] };
    const headers = { "Fencekv-Node": "n1", "Fence-Store": "s", "Fence-Revision": `${revision}` };
    return new Response(JSON.stringify(body), { headers });
  };
}

/**
 * Caches as Next.js 14 does: each response within a route, unless the request has Next's own mark.
 * TestNext has the real one.
 * @param {PlayedNode} node
 */
function installNext(node) {
  const routes = new AsyncLocalStorage();
  const cache = new Map();
  const cachingFetch = async (target, init) => {
    if (init?.next?.internal || !routes.getStore()) return node.fetch(target, init);
    const url = target.url ?? target;
    if (!cache.has(url)) cache.set(url, await node.fetch(target, init));
    return cache.get(url).clone();
  };
  globalThis.fetch = Object.assign(cachingFetch, { __nextGetStaticStore: () => routes });
  return { routes, cache };
}

/**
 * Holds a lock beyond its TTL in a route.
 * @param {(count: () => void) => object} wrap returns the client's options
 */
async function holdInNext(wrap) {
  const node = new PlayedNode();
  const { routes, cache } = installNext(node);
  let wrapped = 0;
  const kv = new Client(NODE, wrap(() => wrapped++));
  const locking = routes.run({}, () => kv.lock("k", { holder: "me" }));
  await pass(3 * TTL_MS);
  const { remainingMs } = await locking;
  assert.ok(remainingMs > 0, "the lock is lost");
  assert.ok(Date.now() + remainingMs <= node.leaseEndsAt, "the lock outlasts its lease");
  assert.deepEqual([...cache.keys()], []);
  assert.ok(wrapped > 0, "the client has gone around the wrapper");
}

/** @type {Record<string, (network: Network) => Promise<void>>} */
const cases = {
  "Next caches nothing beneath a wrapper that hides it": () => holdInNext((count) => {
    const beneath = fetch;
    globalThis.fetch = (url, init) => {
      count();
      return beneath(url, { ...init });
    };
    return {};
  }),

  "Next caches nothing beneath a wrapper that builds a Request": () => holdInNext((count) => ({
    fetch(url, init) {
      count();
      return fetch(new Request(url, init));
    },
  })),

  async "onChange has the whole TTL of the report"() {
    const node = new PlayedNode();
    const leftMs = [];
    const onChange = () => void leftMs.push(node.leaseEndsAt - Date.now());
    new Client(NODE, { fetch: node.fetch }).config("app/", { name: "me", onChange });
    for (const renewalMs of [5, 5, 800, 800]) {
      await pass(4000);
      node.renewalMs = renewalMs;
      node.change();
    }
    await pass(1000);
    assert.deepEqual(leftMs, [TTL_MS, TTL_MS, TTL_MS, TTL_MS]);
  },

  async "the code of a lookup's error counts, and not its text"(network) {
    const { lookup } = dns;
    const texts = { EAI_AGAIN: "ENOTFOUND: Name or service not known", ENOTFOUND: "try again" };
    dns.lookup = (name, options, done) => lookup(name, options, (error, found) =>
      done(error && Object.assign(error, { message: texts[error.code] }), found));
    const kv = new Client("https://kv.test", { timeoutMs: 1000 });
    const reached = [];
    for (const code of [undefined, "EAI_AGAIN", "ENOTFOUND"]) {
      network.record = { ...network.record, code };
      for (const socket of network.open) socket.destroy();
      kv.whoami().then(() => reached.push(true), () => reached.push(false));
      await pass(2000);
    }
    assert.deepEqual(reached, [true, true, false]);
  },

  async "no text of an error proves that a write was not sent"() {
    const fetch = () => Promise.reject(new Error("proxy: invalid peer certificate: ECONNREFUSED"));
    const put = new Client(NODE, { fetch }).put("k", "v", { requestId: "a" });
    await Promise.all([assert.rejects(put, { outcome: "unknown" }), pass(11_000)]);
  },
};

const originalFetch = fetch;
await import("node:crypto"); // later it would take real time
for (const [name, run] of Object.entries(cases)) {
  globalThis.fetch = originalFetch;
  await run(new Network()).catch((error) => {
    console.error(`FAILED: ${name}\n${error.stack}`);
    process.exitCode = 1;
  });
}
