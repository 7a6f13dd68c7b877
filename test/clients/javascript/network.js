// One case for each rule about connections and lookups. If one fails, a program loses its lease at
// a healthy cluster, or floods a slow one. It is a program, because it replaces the clock.

import assert from "node:assert/strict";
import process from "node:process";
import { Client } from "fencekv";
import { Network, pass } from "./simulated.js";

const NODE = "http://127.0.0.1:1";
const OTHER_NODE = "http://127.0.0.2:1";
const QUICK = { afterMs: 10 };
const HUNG = { afterMs: Infinity };

/** Returns a client with idle connections. @param {number} count */
async function withIdle(count, endpoints = [NODE]) {
  const kv = new Client(endpoints);
  for (let i = 0; i < count; i++) kv.whoami();
  await pass(100);
  return kv;
}

/** It renews every 1.5 s, and sends a copy after 750 ms. @param {Client} kv */
async function register(kv) {
  const registration = await kv.register("k", "", { onError() {} });
  await pass(100);
  assert.ok(registration.listed);
  return registration;
}

/** @param {{listed: boolean}} registration @param {number} ms */
async function assertStaysListed(registration, ms) {
  for (let passedMs = 0; passedMs < ms; passedMs += 250) {
    await pass(250);
    assert.ok(registration.listed, `expired after ${passedMs} ms`);
  }
}

/** @param {Client} kv @param {number} ms */
async function succeedsWithin(kv, ms) {
  const limit = new AbortController();
  const call = kv.get("k", { signal: limit.signal }).then(() => true, () => false);
  await pass(ms);
  limit.abort();
  await pass(1000);
  return call;
}

/** @param {Network} network @param {Client} kv @param {Network["record"]} record */
async function reconnects(network, kv, record) {
  network.record = record;
  for (const socket of network.open) socket.destroy();
  return succeedsWithin(kv, 300);
}

/** @param {import("./simulated.js").Reply[]} replies */
function inTurn(...replies) {
  let turns = 0;
  return () => replies[turns++ % replies.length];
}

/** @type {Record<string, (network: Network) => Promise<void>>} */
const cases = {
  async "a quick replacement is refunded, and so is one that it overtakes"(network) {
    const registration = await register(new Client(NODE));
    network.reply = inTurn(HUNG, HUNG, QUICK);
    await assertStaysListed(registration, 30_000);
  },

  async "a proxy's error is not refunded"(network) {
    await register(new Client(NODE));
    const [first] = network.sockets;
    network.reply = ({ socket }) => (socket === first ? HUNG : { ...QUICK, fromProxy: true });
    await pass(14_000);
    assert.equal(network.sockets.length, 1 + 4);
  },

  async "a slow replacement retires nothing"(network) {
    await register(await withIdle(5));
    network.forget();
    network.reply = () => ({ afterMs: 1100 });
    await pass(3500);
    assert.equal(network.open.filter(({ isForgotten }) => isForgotten).length, 5);
  },

  async "a renewal retires forgotten connections"(network) {
    const registration = await register(await withIdle(10));
    network.forget();
    await assertStaysListed(registration, 6000);
    assert.equal(network.open.length, 1);
  },

  async "a connection that works doesn't vouch for the idle ones"(network) {
    const kv = new Client(NODE);
    const all = await Promise.all([..."abcdefgh"].map((key) => kv.register(key, "")));
    await pass(100);
    for (const other of all.slice(1)) other.close();
    await pass(100);
    network.forget();
    for (let ms = 0; ms < 6000; ms += 200) setTimeout(() => kv.whoami(), ms);
    await assertStaysListed(all[0], 6000);
  },

  async "a call retires forgotten connections"(network) {
    const kv = await withIdle(10);
    network.forget();
    assert.ok(await succeedsWithin(kv, 4000));
    assert.equal(network.open.length, 1);
  },

  async "a timeout pays for only one connection"(network) {
    const kv = await withIdle(10);
    network.reply = () => HUNG;
    await succeedsWithin(kv, 2000);
    for (let i = 0; i < 5; i++) kv.whoami();
    await pass(100);
    assert.equal(network.sockets.length, 10 + 1);
  },

  async "a canceled wait is no timeout"(network) {
    const kv = await withIdle(1);
    const stop = new AbortController();
    network.reply = inTurn(HUNG, QUICK);
    kv.watch({ signal: stop.signal }).next();
    await pass(2000);
    stop.abort();
    assert.ok(await succeedsWithin(kv, 100));
    assert.equal(network.sockets.length, 2);
  },

  async "a slow put outlasts the replacements of another lease"(network) {
    const kv = new Client(NODE);
    await register(kv);
    const renewal = inTurn(HUNG, QUICK);
    network.reply = ({ path }) => (path.includes("large") ? { afterMs: 3000 } : renewal());
    const large = await kv.register("large", "");
    await pass(3100);
    assert.ok(large.listed);
  },

  async "a retired renewal doesn't count against its node"(network) {
    const kv = await withIdle(1, [NODE, OTHER_NODE]);
    await Promise.all([kv.lock("k", { ttlMs: 5000, holder: "me" }), pass(100)]);
    network.forget();
    network.reply = ({ socket }) => (socket.peer === "127.0.0.1" ? QUICK : HUNG);
    await pass(2600);
    network.arrivals = [];
    kv.put("k", "", { requestId: "own" });
    await pass(100);
    assert.deepEqual(network.arrivals.map(({ path }) => path), ["/v1/kv/k"]); // without a probe
  },

  async "a canceled renewal doesn't count against its node"(network) {
    const kv = await withIdle(1, [NODE, OTHER_NODE]);
    const registration = await register(kv);
    network.reply = ({ path }) => (path.includes("renew") ? HUNG : QUICK);
    await pass(1500);
    assert.match(network.arrivals.slice(-1)[0].path, /renew/);
    network.arrivals = [];
    registration.close();
    await pass(100);
    assert.ok(await succeedsWithin(kv, 100));
    assert.deepEqual(network.arrivals.map(({ socket }) => socket.peer), ["127.0.0.1", "127.0.0.1"]);
  },

  async "a slow lookup outlives its attempt, and serves the next ones"(network) {
    network.record.afterMs = 5000;
    const kv = new Client("http://kv.test");
    assert.ok(await succeedsWithin(kv, 5100));
    assert.ok(await reconnects(network, kv, network.record));
    assert.equal(network.lookups, 1);
  },

  async "TLS uses the last good address, until a late answer comes"(network) {
    const kv = await withIdle(1, ["https://kv.test"]);
    assert.ok(await reconnects(network, kv, { afterMs: 1, code: "EAI_AGAIN" }));
    assert.ok(await reconnects(network, kv, { afterMs: 5000, address: "127.0.0.2" }));
    await pass(20_000);
    assert.ok(await reconnects(network, kv, HUNG));
    assert.equal(network.open[0].peer, "127.0.0.2");
  },

  async "a deleted name loses its addresses"(network) {
    const kv = await withIdle(1, ["https://kv.test"]);
    assert.ok(!(await reconnects(network, kv, { afterMs: 1, code: "ENOTFOUND" })));
    assert.ok(!(await reconnects(network, kv, { afterMs: 1, code: "EAI_AGAIN" })));
  },

  async "the addresses that became endpoints outlast DNS without TLS"(network) {
    network.record.others = ["127.0.0.2"];
    const kv = await withIdle(1, ["http://kv.test"]);
    network.forget();
    assert.ok(await succeedsWithin(kv, 4000));
    assert.ok(await reconnects(network, kv, { afterMs: 1, code: "EAI_AGAIN" }));
    assert.ok(await reconnects(network, kv, HUNG));
  },

  async "an old address needs verified TLS"(network) {
    const plain = await withIdle(1, ["http://kv.test"]);
    const unverified = await withIdle(1, ["https://kv.test"]);
    assert.ok(!(await reconnects(network, plain, HUNG)));
    process.env.NODE_TLS_REJECT_UNAUTHORIZED = "0";
    const connected = await reconnects(network, unverified, HUNG);
    delete process.env.NODE_TLS_REJECT_UNAUTHORIZED;
    assert.ok(!connected);
  },
};

for (const [name, run] of Object.entries(cases)) {
  await run(new Network()).catch((error) => {
    console.error(`FAILED: ${name}\n${error.stack}`);
    process.exitCode = 1;
  });
}
