// These stories need their own clusters. If they fail, one dead node or a new secret stops a
// program, or the guide is wrong.

import assert from "node:assert/strict";
import fs from "node:fs";
import { env } from "node:process";
import { inspect } from "node:util";
import { Client } from "fencekv";
import { fails, isNode, neverArrived, run, runtime, setUp } from "./driver.js";
import { shared, startCluster, until } from "./driver.js";
import { valuesOf } from "./watches.js";

function access({ endpoints, secret, tlsDir }, ...words) {
  const flags = ["--addr", endpoints[0], ...(tlsDir ? ["--cacert", `${tlsDir}/ca.pem`] : [])];
  const options = { env: { ...env, FENCEKV_AUTH_TOKEN: secret } };
  return run(env.FENCEKV_BINARY, ["access", ...words, ...flags], options);
}

// Returns a story in which the client's node, which is the leader, fails in the middle of the work.
const leaderFails = (fault) => async (t) => {
  const cluster = await startCluster({ nodes: 3 });
  const { node } = await cluster.do("leader");
  const endpoints = [cluster.endpoints[node], ...cluster.endpoints];
  const newClient = () => new Client(endpoints, { timeoutMs: 15_000 });
  const kv = newClient();
  const events = kv.watch({ prefix: "count", signal: t.signal });
  await events.next();
  const written = [];
  await kv.withLock("count", async (lock) => {
    let left = Infinity;
    while (left-- > 0) {
      if (written.length === 3) cluster.do(fault, node).then(() => (left = 3));
      written.push(String(written.length));
      assert.equal((await lock.put("count", written[written.length - 1])).version, written.length);
    }
  });
  if (fault === "pause") await cluster.do("kill", node); // or the watch would wait for 25 seconds
  assert.deepEqual(await valuesOf(events, written.length), written);

  const alone = new Client(cluster.endpoints[node], { timeoutMs: 1000 });
  await fails(alone.get("count"), "FencekvError unreachable not_applied");
  // An attempt that got no connection leaves no doubt.
  const put = newClient().put("count", "v", { requestId: "a" });
  await fails(put, neverArrived("token_required"));
};

export default {
  "the leader gets SIGSTOP": leaderFails("pause"),
  "the leader gets SIGKILL": leaderFails("kill"),

  async "TLS, and the examples of the guide"() {
    const cluster = await startCluster({ access: true, tls: true });
    const [endpoint] = cluster.endpoints;
    await access(cluster, "grant", "bill", "app/", "read");
    await access(cluster, "grant", "web", "app/", "read");
    await access(cluster, "secret", "bill", "bill.secret");
    for (const wrong of [endpoint, endpoint.replace("https", "http")]) {
      const put = new Client(wrong).put("a", "v", { requestId: "a" });
      await fails(put, neverArrived("bad_endpoint"));
    }

    fs.symlinkSync(cluster.tlsDir, "tls");
    for (const name of fs.readdirSync("examples").filter((name) => name.endsWith(".js"))) {
      const file = `examples/${name}`;
      const code = fs.readFileSync(file, "utf8")
        .replaceAll("https://127.0.0.1:8700", endpoint)
        .replace(/http:\/\/127.0.0.1:87(\d)0/g, (_, node) => shared.endpoints[node]);
      fs.writeFileSync(file, code);
      const { stdout } = await run("env", ["NO_COLOR=1", ...runtime, file]);
      assert.deepEqual([file, stdout], [file, fs.readFileSync(`${file}.out`, "utf8")]);
    }
  },

  // Bun and Deno may resend the write by themselves, because its connection has been used before.
  async "a write takes effect, and its resend finds the secret revoked"() {
    const cluster = await startCluster({ access: true });
    await access(cluster, "grant", "lee", "app/", "read,write");
    await access(cluster, "secret", "lee", "lee.secret");
    const secret = fs.readFileSync("lee.secret", "utf8");
    const options = { secret, timeoutMs: 180_000, ...(!isNode && { fetch }) };
    const { kv, gate } = await setUp(options, cluster);
    await kv.put("app/first", "v");
    await gate.faults({ match: "PUT", do: "hold-answer" });
    const put = fails(kv.put("app/second", "v"), "OutcomeUnknownError unauthenticated unknown");
    await gate.decided("PUT /v1/kv/app/second");
    await access(cluster, "revoke", "lee");
    await Promise.all([gate.cut(), put]);
  },

  async "a secret is replaced, and then revoked"(t) {
    const cluster = await startCluster({ access: true });
    await access(cluster, "grant", "kim", "app/", "read,write,lock");
    await access(cluster, "secret", "kim", "kim.secret");
    const secret = () => fs.readFileSync("kim.secret", "utf8");
    const kv = new Client(cluster.endpoints, { secret });
    const lock = await kv.lock("app/", { ttlMs: 9000, signal: t.signal });
    const events = kv.watch({ prefix: "app/", signal: t.signal });
    await events.next();

    const { credential } = await kv.whoami();
    await access(cluster, "secret", "kim", "kim.secret");
    await access(cluster, "revoke", credential);
    await lock.put("app/a", "v");
    assert.deepEqual(await valuesOf(events, 1), ["v"]);

    await access(cluster, "revoke", "kim");
    const error = await fails(valuesOf(events, 1), "FencekvError unauthenticated not_applied");
    await until(() => lock.signal.aborted);
    assert.match(lock.signal.reason.message, /unauthenticated/);
    assert.doesNotMatch(inspect([kv, lock, error], { depth: null }), /fkv_\w|leaseId/);
  },
};
