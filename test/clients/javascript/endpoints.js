// If these fail, one bad endpoint stops a program although the cluster works.

import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import net from "node:net";
import { Client } from "fencekv";
import { fails, other, problem, setUp, shared, startCluster } from "./driver.js";
import { valuesOf } from "./watches.js";

const PATIENT = { timeoutMs: 45_000 }; // the machine may be busy

const stranger = (status) => ({ do: "answer", status, body: "{}" });

// Returns an endpoint that always suffers a fault.
async function faulty(fault) {
  const { gate, endpoints, key } = await setUp();
  if (fault) await gate.faults({ ...fault, times: -1 });
  return { url: endpoints[0], gate, key: `${key}/k` }; // no prefix of the key of another story
}

const { lookup } = dns;
dns.lookup = (name, options, done) => {
  if (name !== "nodes.test") return lookup(name, options, done);
  const all = ["127.0.0.2", "127.0.0.1"].map((address) => ({ address, family: 4 }));
  return options.all ? done(null, all) : done(null, all[0].address, 4);
};

export default {
  async "a bad endpoint fails neither locks nor watches"() {
    const faults = [
      ...[200, 302, 401, 404].map(stranger), problem(421, "wrong_host"), problem(500, "internal"),
      problem(404, "route_not_found"), problem(401, "unauthenticated"),
    ];
    for (const fault of faults) {
      const { url, key } = await faulty(fault);
      const connect = () => new Client([url, ...shared.endpoints], PATIENT);
      const { revision } = await connect().withLock(key, (lock) => lock.put(key, "v"));
      const events = connect().watch({ prefix: key, after: revision - 1 });
      assert.deepEqual(await valuesOf(events, 1).finally(() => events.return()), ["v"]);
    }
  },

  async "no lock comes from the odd cluster"() {
    const [[odd], [, ...real]] = [(await startCluster()).endpoints, shared.endpoints];
    const acquire = (urls) => new Client(urls, PATIENT).acquire("odd-cluster", { ttlMs: 600_000 });
    await acquire(real);
    await fails(acquire([odd, ...real]), "LockHeldError lock_held not_applied");
    await fails(acquire([odd, real[0]]), "FencekvError unreachable not_applied");
  },

  async "the most useful error is reported when no endpoint serves"() {
    const first = await faulty(problem(401, "unauthenticated"));
    const second = await faulty(stranger(404));
    const kv = new Client([first.url, second.url], PATIENT);
    await fails(kv.get("k"), "FencekvError unauthenticated not_applied");
    await fails(kv.watch().next(), "FencekvError unauthenticated not_applied");
    assert.equal((await first.gate.requests("GET")).length, 2);
  },

  async "a node of another cluster gets no write"() {
    const header = { "Fencekv-Node": "n1", "Fence-Store": "other" };
    const { url, gate, key } = await faulty();
    const stray = await faulty({ ...stranger(200), header });
    const kv = new Client([url, stray.url], PATIENT);
    await kv.put(key, "1");
    await gate.faults({ do: "lose-request", times: 3 });
    assert.equal((await kv.put(key, "2")).version, 2);
    await gate.faults({ do: "lose-request" });
    assert.equal((await kv.get(key)).text, "2");
    assert.deepEqual(await stray.gate.requests("PUT"), []);
  },

  async "the first address of a name hangs"() {
    const { url, key } = await faulty();
    const { port } = new URL(url);
    const sockets = new Set();
    const hanging = net.createServer((socket) => sockets.add(socket.on("error", () => {})));
    await once(hanging.listen(port, "127.0.0.2"), "listening");
    try {
      await other.put(key, "1");
      const kv = new Client(`http://nodes.test:${port}`, { timeoutMs: 12_000 });
      assert.equal((await kv.get(key)).text, "1");
      const events = kv.watch({ prefix: key });
      await events.next();
      await kv.put(key, "2", { reason: "für alle" });
      assert.deepEqual(await valuesOf(events, 1).finally(() => events.return()), ["2"]);
    } finally {
      hanging.close();
      for (const socket of sockets) socket.destroy();
    }
  },
};
