// The programs of busy.js.

/* global Atomics, SharedArrayBuffer */
import assert from "node:assert/strict";
import channels from "node:diagnostics_channel";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import http from "node:http";
import net from "node:net";
import { argv, env, exit } from "node:process";
import { setTimeout as startTimer } from "node:timers";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "fencekv";

const { url, endpoints, secret, tlsDir } = JSON.parse(argv[3]);
const drive = async (action, body = {}) =>
  (await fetch(`${url}/${action}`, { method: "POST", body: JSON.stringify(body) })).json();
/** @param {number} ms */
const compute = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

function takeAllFiles() {
  const files = [];
  assert.throws(() => {
    for (;;) files.push(openSync("/dev/null"));
  }, { code: "EMFILE" });
  return files;
}

const programs = {
  async steps() {
    const options = { secret, cacert: `${tlsDir}/ca.pem` };
    await new Client(endpoints, options).withLock("a", { ttlMs: 10_000 }, async ({ signal }) => {
      const put = new Client(endpoints, { ...options, timeoutMs: 6000 }).put("b", "v");
      for (let step = 0; step < 5; step++) {
        compute(2000);
        await sleep(0);
        signal.throwIfAborted();
      }
      await put;
    });
  },

  async reuse() {
    const kv = new Client(endpoints, { secret, cacert: `${tlsDir}/ca.pem` });
    await kv.status();
    await sleep(0);
    const reused = [];
    channels.subscribe("http.client.request.start", ({ request }) => {
      reused.push(request.reusedSocket);
      globalThis.process.nextTick(compute, 200);
    });
    await kv.status();
    await kv.status();
    assert.deepEqual(reused, [true, true]);
  },

  async files() {
    const leader = await drive("leader");
    const kv = new Client([endpoints[leader.node], ...endpoints]);
    await kv.lock("queue", { ttlMs: 3_600_000 });
    for (let i = 0; i < 300; i++) kv.lock("queue", { waitMs: 3_600_000 });
    const server = await kv.register("web/", "a", { ttlMs: 2000 });
    while (!server.listed) await sleep(50); // the start of so many waits blocks the event loop
    const lock = await kv.lock("held", { ttlMs: 12_000 });
    const renewed = async () => {
      const end = performance.now() + 12_000;
      while (performance.now() + lock.remainingMs < end || !server.listed) {
        await sleep(50, null, { signal: lock.signal });
      }
    };
    await renewed();
    await lock.put("held", "v");
    await drive("pause", leader);
    takeAllFiles();
    await renewed();
    exit(0);
  },

  async idle() {
    const kv = new Client(endpoints, { secret });
    await kv.put("idle", "v");
    const [files, { setTimeout }, cancel] = [takeAllFiles(), globalThis, new AbortController()];
    for (const file of files.splice(0, 16)) closeSync(file); // enough for calls, but not for waits
    let timers = 0;
    globalThis.setTimeout = (...args) => {
      timers++;
      return setTimeout(...args);
    };
    const acquire = (name, signal) => kv.lock(`idle-${name}`, { waitMs: 600_000, signal });
    const cancelled = assert.rejects(acquire("x", cancel.signal), { name: "AbortError" });
    const waits = Array.from({ length: 30 }, (_, i) => acquire(i));
    let retries = 0;
    const onRetry = () => assert.ok(++retries < 2, "gives up");
    await assert.rejects(kv.watch({ prefix: "idle", onRetry }).next(), /gives up/);
    // Pauses of the program stretch these steps, and the client's timers with them.
    for (let step = 0, quiet = 0; quiet < 16; step++) {
      assert.ok(step < 100, "the waits never come to rest");
      timers = 0;
      await sleep(250);
      quiet = timers === 0 ? quiet + 1 : 0;
    }
    cancel.abort();
    await cancelled;
    for (const file of files) closeSync(file);
    await Promise.all(waits);
    exit(0);
  },

  async exit() {
    const stop = new AbortController();
    const silent = net.createServer((socket) => socket.unref().once("data", () => stop.abort()));
    await once(silent.listen(0, "127.0.0.1").unref(), "listening");
    const kv = new Client(`https://127.0.0.1:${silent.address().port}`);
    await assert.rejects(kv.get("k", { signal: stop.signal }), { name: "AbortError" });
    startTimer(() => assert.fail("the program still runs"), 3000).unref();
  },

  async fetch() {
    let fetches = 0;
    channels.subscribe("undici:request:create", () => fetches++);
    const kv = new Client(endpoints);
    const usesFetch = async () => {
      fetches = 0;
      await kv.status();
      return fetches > 0;
    };
    assert.equal(await usesFetch(), false, "at first");
    await drive("leader");
    assert.equal(await usesFetch(), false, "after the program has called fetch");

    const original = fetch;
    globalThis.fetch = (...args) => original(...args);
    assert.equal(await usesFetch(), true, "with a replaced fetch");
    globalThis.fetch = original;

    const slot = Symbol.for("undici.globalDispatcher.2");
    const Agent = globalThis[slot].constructor;
    globalThis[slot] = new Agent({ connect: { ca: "" } });
    assert.equal(await usesFetch(), true, "with certificates");
    globalThis[slot] = new (class ProxyAgent extends Agent {})();
    assert.equal(await usesFetch(), true, "with another dispatcher");
  },

  // Bun and Deno have no dispatchers, and take a proxy from the environment.
  async proxy() {
    const [original, kv] = [fetch, new Client(endpoints)];
    const answer = { headers: { "Fencekv-Node": "n1" } };
    globalThis.fetch = async () => new Response('{"node":"replaced"}', answer);
    assert.deepEqual(await kv.status(), { node: "replaced" });
    globalThis.fetch = original;

    const proxy = http.createServer((_, response) =>
      response.writeHead(200, answer.headers).end('{"node":"proxy"}'));
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    env.HTTP_PROXY = env.http_proxy = `http://127.0.0.1:${proxy.address().port}`;
    env.NO_PROXY = env.no_proxy = "";
    assert.deepEqual(await kv.status(), { node: "proxy" });
    exit(0);
  },
};
await programs[argv[2]]();
