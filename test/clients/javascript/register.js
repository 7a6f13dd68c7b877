// If these fail, a live server drops out of its list, or a stopped one stays in it.

import assert from "node:assert/strict";
import { fails, other, problem, setUp, startCluster, until } from "./driver.js";

const PUT = "POST /v1/acquire";
const PATIENT = { timeoutMs: 45_000 }; // the machine may be busy
const FOR_LONG = { ttlMs: 600_000 };

const keysOf = async (prefix) => (await other.listAll({ prefix, values: true })).keys;
const emptied = (prefix) => until(async () => (await keysOf(prefix)).length === 0);

// Returns the values of the next tree, with a question mark if the key is missing.
async function nextValues(trees) {
  const { keys } = (await trees.next()).value;
  return keys.map(({ value, missing }) => value + (missing ? "?" : "")).join(" ");
}

export default {
  async "a registration has the same key as in other clients"() {
    const { kv, key: story } = await setUp();
    const prefix = `${story}/`;
    for (const [name, value, key] of [
      [prefix, "[::1]:80", "[::1]:80"],
      [prefix, "..", "5ec1f7e700f37c3d"],
      [prefix, "a\n", "87428fc522803d31"],
      [`${prefix}own`, "v", "own"],
    ]) {
      const registration = await kv.register(name, value, FOR_LONG);
      await until(() => registration.listed);
      const [listed] = await keysOf(prefix);
      await registration.close();
      assert.deepEqual([listed.key, listed.value, listed.leased], [prefix + key, value, true]);
      assert.equal(registration.listed, false);
      await emptied(prefix);
    }
    await fails(kv.register("", "v"), "FencekvError invalid_request not_applied");
    await fails(kv.register(prefix, "v", { ttlMs: 5 }), "FencekvError invalid_request not_applied");
  },

  async "a late copy of a put does not bring a closed registration back"() {
    const { kv, gate, key } = await setUp();
    await gate.faults({ match: PUT, do: "hold-request" });
    const registration = await kv.register(`${key}/`, "v", FOR_LONG);
    await until(() => registration.listed);
    await registration.close();
    await emptied(`${key}/`);
    await gate.release();
    await gate.decided(PUT);
    assert.deepEqual(await keysOf(`${key}/`), []);
  },

  async "a registration reports a refusal and an outage, and outlasts both"() {
    const { kv, gate, key } = await setUp();
    const codes = [];
    await gate.faults({ match: PUT, ...problem(403, "forbidden"), times: -1 }); // each copy
    const onError = ({ code }) => codes.push(code);
    const registration = await kv.register(`${key}/`, "v", { ttlMs: 2000, onError });
    await until(() => codes.length > 0);
    await gate.faults();
    await until(() => registration.listed);
    await gate.faults({ do: "lose-request", times: -1 });
    await until(async () => codes.length > 1 && (await keysOf(`${key}/`)).length === 0);
    assert.deepEqual([codes, registration.listed], [["forbidden", "unreachable"], false]);
    await gate.faults();
    await until(async () => (await keysOf(`${key}/`)).length === 1);
    await gate.faults({ do: "hold-request", times: -1 });
    await registration.close();
  },

  async "a config says that rollouts can't see it, and retries soon"({ signal }) {
    const { kv, gate, key } = await setUp();
    await other.put(`${key}/n`, "1");
    await gate.faults({ match: "POST /v1/acquire", ...problem(403, "forbidden"), times: -1 });
    const errors = [];
    await kv.config(`${key}/`, { onError: (error) => errors.push(error), signal });
    await until(() => errors.at(-1)?.code === "forbidden");
    assert.match(errors.at(-1).message, /^rollouts can't see this program, so .*It failed/);

    const unexported = "./node_modules/fencekv/lib/register.js";
    const { refusalPauseMs } = await import(unexported);
    for (const isReport of [false, true]) {
      assert.ok(1.5 * refusalPauseMs("forbidden", 100, isReport) < 28_000);
    }
  },

  async "servers stay in the list until they are back in a new cluster"({ signal }) {
    const { kv, gate, key } = await setUp(PATIENT);
    const [prefix, newer] = [`${key}/`, await startCluster()];
    await newer.do("leader");
    await other.put(`${prefix}plain`, "plain");
    await other.putWithTtl(`${prefix}dead`, "dead", FOR_LONG);
    const registration = await kv.register(prefix, "live", { ...FOR_LONG, signal, onError() {} });
    await until(() => registration.listed);
    const kept = kv.follow({ prefix, signal, keepLeased: true });
    const bare = kv.follow({ prefix, signal });
    for (const trees of [kept, bare]) assert.equal(await nextValues(trees), "dead live plain");
    await gate.faults({ match: "POST", do: "lose-request", times: -1 });
    await gate.reroute(newer);
    assert.equal(await nextValues(bare), "");
    assert.equal(await nextValues(kept), "dead? live?");
    await gate.faults();
    for (let now; (now = await nextValues(kept)) !== "live"; ) assert.match(now, /live/);
    await Promise.all([registration.close(), kept.return(), bare.return()]);
  },

  async "a server stays in the list if its key ends during an outage"({ signal }) {
    const { kv, gate, key } = await setUp(PATIENT);
    const lease = await other.putWithTtl(`${key}/a`, "a", FOR_LONG);
    const trees = kv.follow({ prefix: `${key}/`, signal, keepLeased: true });
    assert.equal(await nextValues(trees), "a");
    await gate.faults({ match: "GET /v1/kv", ...problem(503, "no_leader"), times: -1 });
    const next = nextValues(trees);
    await until(async () =>
      (await gate.requests("GET /v1/kv")).some(({ line, fault }) => fault && /values/.test(line)));
    await other.release(lease);
    await gate.faults();
    assert.equal(await next, "a?");
    await trees.return();
  },
};
