// Connects the JavaScript client to the cases, with a fake fetch and a fake clock. See doc.go.
// Its argument is the file of the client.

import { createHash, webcrypto } from "node:crypto";
import { readSync, writeSync } from "node:fs";
import { pathToFileURL } from "node:url";

let now = 0;
const timers = new Set();
globalThis.setTimeout = (run, ms) => {
  const timer = { run, at: now + Math.ceil(ms) };
  timers.add(timer);
  return timer;
};
globalThis.clearTimeout = (timer) => timers.delete(timer);
Date.now = performance.now = () => now;
AbortSignal.timeout = (ms) => {
  const controller = new AbortController();
  setTimeout(() => controller.abort(), ms);
  return controller.signal;
};
if (!globalThis.crypto) globalThis.crypto = webcrypto; // an import would take real time

// Replaces Math.random with a hash of the seed and a counter.
function seedRandom(seed) {
  let draws = 0;
  const hash = () => createHash("sha256").update(`${seed} ${draws++}`).digest();
  Math.random = () => hash().readUInt32BE() / 2 ** 32;
}

// Advances the clock from one timer to the next until the promise is fulfilled.
async function simulate(promise) {
  let done = false;
  promise.then(() => (done = true));
  for (;;) {
    await new Promise(setImmediate);
    if (done) return promise;
    const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a));
    timers.delete(next);
    now = next.at;
    next.run();
  }
}

function sleep(ms) {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

async function keepFor(ms, lock) {
  await sleep(ms);
  if (lock.signal.aborted) throw Object.assign(new Error(), { outcome: "lost" });
}

function tell(event) {
  writeSync(1, `${JSON.stringify({ atMs: now, ...event })}\n`);
}

// Only one line is under way at a time.
function hear() {
  const buffer = Buffer.alloc(4096);
  let line = "";
  while (!line.endsWith("\n")) {
    const length = readSync(0, buffer);
    if (length === 0) return undefined;
    line += buffer.toString("latin1", 0, length);
  }
  return JSON.parse(line);
}

function failure(cause) {
  return Object.assign(new TypeError("fetch failed"), { cause });
}

async function fakeFetch(url, { method, headers, body }) {
  tell({ connect: new URL(url).origin });
  const { fault } = hear();
  if (fault === "down") throw failure({ code: "ECONNREFUSED", syscall: "connect" });
  if (fault === "untrusted") throw failure({ code: "CERT_HAS_EXPIRED" });
  headers = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, `${value}`]));
  tell({ method, url, headers, body: Buffer.from(body ?? "").toString() });
  const reply = hear();
  await sleep(reply.afterMs);
  if (reply.fault === "cut") throw failure({ code: "ECONNRESET" });
  const chunks = [Buffer.from(reply.body)];
  const pull = (stream) => {
    if (chunks.length > 0) stream.enqueue(chunks.pop());
    else if (reply.fault === "half") stream.error(failure({ code: "ECONNRESET" }));
    else stream.close();
  };
  return new Response(reply.status === 304 ? null : new ReadableStream({ pull }), reply);
}

// It ignores its signal, like a function that hangs.
async function checkHealth() {
  tell({ check: true });
  const { afterMs, fault, body } = hear();
  await sleep(afterMs);
  if (fault) throw new Error(body);
}

const { Client } = await import(pathToFileURL(process.argv[2]).href);
const calls = {
  get: (kv) => kv.get("k"),
  stale: (kv) => kv.get("k", { consistency: "stale" }),
  watch: (kv) => kv.watch({ prefix: "k", after: 1 }).next(),
  put: (kv, { requestId }) => kv.put("k", "", { requestId: requestId || undefined }),
  resend: (kv, _, { requestId, requestBase }) => kv.put("k", "", { requestId, requestBase }),
  txn: (kv) => kv.txn({ resource: "k", ops: [{ op: "delete", key: "other" }] }),
  lock: (kv, { waitMs }) => kv.lock("k", { ttlMs: 3_600_000, waitMs, holder: "adapter" }),
  async hold(kv, { graceMs }) {
    const lock = await kv.lock("k", { ttlMs: 6000, graceMs, holder: "adapter" });
    await keepFor(5900, lock);
  },
  async keep(kv, { forMs }) {
    const lock = await kv.lock("k", { holder: "adapter" });
    await keepFor(forMs, lock);
    await lock.release();
  },
  async follow(kv, { forMs }) {
    const config = await kv.config("k/", { name: "adapter", onError() {} });
    await sleep(forMs);
    await config.close();
  },
  async health(kv, { forMs, withinMs, stoppingMs }) {
    const config = await kv.config("k/", {
      name: "adapter", onError() {}, check: ({ bad }) => !bad,
      health: checkHealth, healthyWithinMs: withinMs,
    });
    if (stoppingMs > 0) {
      await sleep(stoppingMs);
      config.stopping();
    }
    await sleep(forMs - stoppingMs);
    await config.close();
  },
  async register(kv, { forMs }) {
    const registration = await kv.register("k", "", { onError() {} });
    await sleep(forMs);
    await registration.close();
  },
};

for (let order, kv, last; (order = hear()); ) {
  if (order.endpoints) {
    now = 0;
    seedRandom(order.seed);
    kv = new Client(order.endpoints, { fetch: fakeFetch });
    timers.clear();
  }
  for (let i = 0; i < order.watches; i++) kv.watch({ prefix: "idle", after: 1 }).next();
  await new Promise(setImmediate);
  now += order.idleMs;
  const call = calls[order.call](kv, order, last);
  last = await simulate(call.then(() => ({ outcome: "applied" }), (error) => error));
  const { outcome = "none", code, requestId, message } = last;
  tell({ outcome, code, requestId, message });
}
