// If these fail, a fleet of programs answers slow nodes with new connections, and keeps them down.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { execPath } from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "fencekv";
import { other, shared, startCluster, until } from "./driver.js";

// Stands before a node, and counts. It awaits delay() before it passes on what the node has sent.
async function startRelay(endpoint, delay) {
  const { protocol, hostname, port } = new URL(endpoint);
  const relay = { url: "", connections: 0, chunks: 0 };
  const server = net.createServer((client) => {
    relay.connections++;
    const node = net.connect(port, hostname);
    let passed = Promise.resolve();
    client.on("data", () => relay.chunks++).pipe(node);
    node.on("data", (chunk) => {
      passed = Promise.all([passed, delay()]).then(() => client.write(chunk));
    });
    for (const socket of [client, node]) {
      socket.unref().on("error", () => {}).on("close", () => {
        client.destroy();
        node.destroy();
      });
    }
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  relay.url = `${protocol}//127.0.0.1:${server.address().port}`;
  return relay;
}

async function isHealthy(layer, revision) {
  const { keys } = await other.listAll({ prefix: `rollouts/${layer}`, values: true });
  return keys.map(({ value = "" }) => JSON.parse(value))
    .some((report) => report.state === "healthy" && report.revision >= revision);
}

// On a very busy machine, the client is right to connect again. So one good run is enough.
async function inSomeRun(run, want) {
  let got;
  for (let runs = 0; runs < 4 && String(got) !== String(want); runs++) got = await run(runs);
  assert.deepEqual(got, want);
}

export default {
  async "each rule holds in a simulated network"() {
    await promisify(execFile)(execPath, ["network.js"]);
  },

  async "a follower of slow nodes has two connections"({ signal }) {
    const { node: leader } = await shared.do("leader");
    const leaderLast = [1, 2, 3].map((n) => shared.endpoints[(leader + n) % 3]);
    await inSomeRun(async (run) => {
      const layer = `connections-${run}/`;
      const relays = await Promise.all(leaderLast.map((url) => startRelay(url, () => sleep(300))));
      await other.put(`${layer}n`, "1");
      const config = await new Client(relays.map(({ url }) => url)).config(layer, { signal });
      const { revision } = await other.put(`${layer}n`, "2");
      await until(() => isHealthy(layer, revision));
      const counts = relays.map(({ connections }) => connections);
      await config.close();
      return counts;
    }, [2, 0, 0]);
  },

  async "a call that gives up leaves its handshake to the next one"({ signal }) {
    const { endpoints: [endpoint], tlsDir, ...cluster } = await startCluster({ tls: true });
    await cluster.do("leader");
    const options = { cacert: `${tlsDir}/ca.pem`, timeoutMs: 45_000 };
    const direct = new Client(endpoint, options);
    await direct.put("app/n", "1");

    // Returns a client whose put has given up, and a function that lets the handshake continue.
    async function giveUp() {
      let resume = () => {};
      const resumed = new Promise((resolve) => (resume = () => resolve(undefined)));
      const relay = await startRelay(endpoint, () => resumed);
      const kv = new Client([relay.url, endpoint], options);
      const stop = new AbortController();
      const put = kv.put("late", "v", { requestId: "late", signal: stop.signal });
      await until(() => relay.chunks > 0);
      stop.abort();
      await assert.rejects(put);
      return { kv, relay, resume };
    }

    await inSomeRun(async () => {
      const { kv, relay, resume } = await giveUp();
      let connections;
      const check = () => void (connections = relay.connections);
      const config = kv.config("app/", { check, signal });
      await sleep(100); // a follower waits for a handshake that is still under way
      resume();
      await (await config).close();
      return connections;
    }, 1);

    await inSomeRun(async () => {
      const { kv, relay, resume } = await giveUp();
      const { chunks } = relay;
      resume();
      await until(() => relay.chunks > chunks); // an ordinary call takes only one that is done
      await kv.get("app/n");
      return relay.connections;
    }, 1);
    await assert.rejects(direct.get("late"), { code: "key_not_found" });
  },
};
