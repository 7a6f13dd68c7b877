// The cases of connections.js that count real connections to a real node. The client's clock moves
// only when a case says so, and so a busy machine adds no connection. That takes a whole program.

import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { argv, exit } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "fencekv";
import { pass } from "./simulated.js";

// Bun's sockets also use the replaced setTimeout, and expect these methods of a timer.
const setSimulatedTimeout = globalThis.setTimeout;
Object.assign(globalThis, {
  setTimeout(/** @type {() => void} */ run, /** @type {number} */ ms) {
    const timer = setSimulatedTimeout(run, ms);
    return Object.assign(timer, { ref: () => timer, unref: () => timer, refresh: () => timer });
  },
});

/**
 * Stands before a node, and counts. It connects to the node when `opened` resolves, and passes on a
 * response when the client's clock is `latencyMs` past the request.
 * @param {string} endpoint @param {{opened?: Promise<unknown>, latencyMs?: number}} options
 */
async function startRelay(endpoint, { opened, latencyMs = 0 }) {
  const { protocol, hostname, port } = new URL(endpoint);
  const relay = { url: "", connections: 0, chunks: 0 };
  const server = net.createServer((/** @type {any} */ client) => {
    relay.connections++;
    const node = new net.Socket();
    const connected = Promise.resolve(opened).then(() => node.connect(Number(port), hostname));
    let dueAt = 0;
    let passed = Promise.resolve();
    client.on("data", (/** @type {Uint8Array} */ chunk) => {
      relay.chunks++;
      dueAt = performance.now() + latencyMs;
      connected.then(() => node.write(chunk));
    });
    node.on("data", (/** @type {Uint8Array} */ chunk) => {
      passed = passed.then(() => pass(Math.max(0, dueAt - performance.now())))
        .then(() => client.write(chunk));
    });
    for (const socket of [client, node]) {
      socket.on("error", () => {}).on("close", () => {
        client.destroy();
        node.destroy();
      });
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  relay.url = `${protocol}//127.0.0.1:${server.address().port}`;
  return relay;
}

/** Waits in real time. @param {() => unknown} condition */
async function until(condition) {
  while (!(await condition())) await sleep(30);
}

/** @param {Client} kv @param {number} revision */
async function isHealthy(kv, revision) {
  const { keys } = await kv.listAll({ prefix: "rollouts/app/", values: true });
  return keys.map(({ value = "" }) => JSON.parse(value))
    .some((report) => report.state === "healthy" && report.revision >= revision);
}

/**
 * Returns a client whose put has given up, and a function that lets the handshake continue.
 * @param {string} endpoint @param {{cacert: string}} options
 */
async function giveUp(endpoint, options) {
  let resume = () => {};
  const opened = new Promise((resolve) => (resume = () => resolve(undefined)));
  const relay = await startRelay(endpoint, { opened });
  const kv = new Client([relay.url, endpoint], options);
  const stop = new AbortController();
  const put = kv.put("late", "v", { requestId: "late", signal: stop.signal });
  await until(() => relay.chunks > 0);
  stop.abort();
  await assert.rejects(put);
  return { kv, relay, resume };
}

/** @type {Record<string, (endpoint: string, cacert: string) => Promise<void>>} */
const cases = {
  async follower(endpoint) {
    const direct = new Client(endpoint);
    const relays = await Promise.all([1, 2, 3].map(() => startRelay(endpoint, { latencyMs: 300 })));
    const first = await direct.put("app/n", "1");
    const config = await new Client(relays.map(({ url }) => url)).config("app/");
    await until(() => isHealthy(direct, first.revision));
    const second = await direct.put("app/n", "2", { now: true }); // a probation needs the clock
    await until(() => isHealthy(direct, second.revision));
    assert.deepEqual(relays.map(({ connections }) => connections), [2, 0, 0]);
    await config.close();
  },

  async handshake(endpoint, cacert) {
    const direct = new Client(endpoint, { cacert });
    await direct.put("app/n", "1");

    // A follower waits for a handshake that is still under way.
    const waiting = await giveUp(endpoint, { cacert });
    let connections = 0;
    const check = () => void (connections = waiting.relay.connections);
    const config = waiting.kv.config("app/", { check });
    await pass(100);
    waiting.resume();
    await (await config).close();
    assert.equal(connections, 1);

    // An ordinary call takes only one that is done.
    const { kv, relay, resume } = await giveUp(endpoint, { cacert });
    const { chunks } = relay;
    resume();
    await until(() => relay.chunks > chunks);
    await kv.get("app/n");
    assert.equal(relay.connections, 1);
    await assert.rejects(direct.get("late"), { code: "key_not_found" });
  },
};

const [name, endpoint, cacert] = argv.slice(2);
const hang = sleep(90_000).then(() => assert.fail("the case hangs, perhaps at a timer"));
await Promise.race([hang, cases[name](endpoint, cacert)]);
exit(0);
