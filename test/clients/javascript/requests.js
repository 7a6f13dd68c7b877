// If these fail, a write takes effect twice, or its caller learns the wrong outcome.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { Client, bytesOf } from "fencekv";
import { fails, neverArrived, other, problem, setUp, shared } from "./driver.js";

const lost = { do: "lose-answer" };
const dropped = { do: "lose-request" };
const noLeader = problem(503, "no_leader");
const limit = problem(409, "limit_exceeded");
const always = (fault) => ({ ...fault, times: -1 });
const thrice = (fault) => [fault, fault, fault]; // once for each node
const stranger = (status) => ({ do: "answer", status, header: { Location: "/healthz" } });

// Returns a story in which the attempts of one write suffer these faults.
const write = (faults, want) => async () => {
  const endless = faults.at(-1).times;
  const { kv, gate, key } = await setUp(endless ? { timeoutMs: 4000 } : { timeoutMs: 15_000 });
  await gate.faults(...faults.map((fault) => ({ ...fault, match: "PUT" })));
  const put = kv.put(key, "v");
  const { requestId } = await (want ? fails(put, want) : put);
  if (!want) assert.equal((await other.get(key)).version, 1);
  const attempts = await gate.requests("PUT");
  if (want && !endless) assert.equal(attempts.length, faults.length);
  const base = attempts[0].header["Request-Base"];
  assert.match(base, /^\d+$/);
  for (const { header } of attempts) {
    assert.deepEqual([header["Request-Id"], header["Request-Base"]], [requestId, base]);
  }
};

// Sends a write, and aborts it while the gate holds it.
async function abortedWrite(fault) {
  const { kv, gate, key } = await setUp({ timeoutMs: 60_000 });
  await gate.faults({ match: "PUT", do: fault });
  const stop = new AbortController();
  const put = kv.put(key, "v", { signal: stop.signal });
  await (fault === "hold-answer" ? gate.decided("PUT") : gate.arrived("PUT"));
  stop.abort();
  const { requestId, requestBase } = await fails(put, "OutcomeUnknownError aborted unknown");
  return { kv, gate, key, requestId, requestBase };
}

export default {
  "the answer never comes": write([{ do: "hold-answer" }]),
  "all answers are lost": write([always(lost)], "OutcomeUnknownError unreachable unknown"),
  "unknown stays unknown": write([lost, always(noLeader)], "OutcomeUnknownError no_leader unknown"),
  "one answer is lost": write([lost]),
  "half an answer": write([{ do: "cut-answer", bytes: 20 }]),
  "everything at once": write([
    noLeader, dropped, lost, stranger(502), problem(504, "outcome_unknown", "unknown"),
    problem(429, "too_many_requests"), problem(410, "removed_from_cluster"),
  ]),
  "a refusal is final": write([limit], "FencekvError limit_exceeded not_applied"),
  "no leader is no doubt": write([noLeader, limit], "FencekvError limit_exceeded not_applied"),
  "only the copy is refused": write([lost, limit], "OutcomeUnknownError limit_exceeded unknown"),
  "the store has forgotten": write(
    [problem(409, "stale_owner", "unknown")], "LockLostError stale_owner unknown"),
  "no redirects": write(thrice(stranger(307)), neverArrived("bad_endpoint")),
  "another server says 200": write(
    thrice(stranger(200)), "OutcomeUnknownError bad_endpoint unknown"),

  async "a lost refusal is still a refusal"() {
    const { kv, gate, key } = await setUp();
    await gate.faults({ match: "PUT", ...lost });
    await fails(kv.put(key, "v", { ifRevision: 1 }), "FencekvError revision_mismatch not_applied");
  },

  async "the seal of a put names its whole key"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 45_000 });
    await gate.faults({ match: "PUT", do: "pass", header: { "Fence-Proxied": "true" } });
    await other.acquire(`${key}/a/b`, { ttlMs: 600_000 });
    await fails(kv.put(`${key}/a/b`, "v"), "FencekvError token_required not_applied");
    const [{ line }] = await gate.requests("POST /v1/seal/");
    assert.equal(line.split("?")[0], `POST /v1/seal/${key}/a/b`);
  },

  async "a refusal through a proxy is sealed, unless the caller chose the ID"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 45_000 });
    const header = { "Fence-Proxied": "true" };
    await gate.faults({ match: "POST /v1/txn", do: "pass", header, times: 2 });
    await other.acquire(key, { ttlMs: 600_000 });
    for (const requestId of [undefined, "mine"]) {
      const ops = [{ op: /** @type {const} */ ("put"), key, value: "v" }];
      const txn = kv.txn({ resource: key, ops }, { requestId });
      await fails(txn, "FencekvError token_required not_applied");
      const seals = await gate.requests("POST /v1/seal/");
      assert.deepEqual(seals.map(({ line }) => line.split("?")[0]), [`POST /v1/seal/${key}`]);
    }
    const refusal = problem(401, "unauthenticated");
    await gate.faults({ ...refusal, match: "PUT", header: { ...refusal.header, ...header } });
    const put = kv.put(key, "v", { requestId: "mine" });
    await fails(put, "OutcomeUnknownError unauthenticated unknown");
  },

  async "a secret ends between two copies of a write"() {
    for (const next of ["fkv_second", undefined]) {
      const secrets = ["fkv_first", next];
      const { kv, gate, key } = await setUp({ timeoutMs: 45_000, secret: () => secrets.shift() });
      const doubt = { ...problem(401, "unauthenticated", "unknown"), match: "PUT" };
      await gate.faults(doubt, { ...problem(403, "forbidden"), match: "PUT" });
      const put = kv.put(key, "v", { requestId: "mine" });
      await fails(put, "OutcomeUnknownError forbidden unknown");
    }
  },

  async "a write took effect just before the lock was lost"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 60_000 });
    const { token } = await kv.acquire(key, { ttlMs: 60_000 });
    await gate.faults({ match: "PUT", do: "hold-answer" });
    const put = fails(kv.put(key, "v", { token }), "LockLostError stale_owner applied");
    await gate.decided("PUT");
    await other.revoke(key);
    await gate.cut();
    await put;
  },

  async "a resend finds out, and never guesses"() {
    const { kv, gate, key, ...same } = await abortedWrite("hold-answer");
    await gate.faults({ match: "PUT", ...limit });
    await fails(kv.put(key, "v", same), "OutcomeUnknownError limit_exceeded unknown");
    assert.equal((await kv.put(key, "v", same)).replayed, true);
    assert.equal((await kv.request(key, same.requestId)).state, "applied");
  },

  async "a resend with the caller's own ID never guesses either"() {
    const { kv, gate, key } = await setUp();
    const unknown = "OutcomeUnknownError limit_exceeded unknown";
    await gate.faults({ match: "PUT", ...lost }, { match: "PUT", ...limit, times: 2 });
    const first = await fails(kv.put(key, "v", { requestId: "mine" }), unknown);
    assert.doesNotMatch(first.message, /Nothing was changed/);
    const same = { requestId: first.requestId, requestBase: first.requestBase };
    await fails(kv.put(key, "v", same), unknown);
    assert.equal((await kv.put(key, "v", same)).replayed, true);
  },

  async "a seal stops a write that is still on its way"() {
    const { kv, gate, key, requestId, requestBase } = await abortedWrite("hold-request");
    assert.equal((await kv.seal(key, requestId, { requestBase })).state, "sealed");
    await gate.release();
    await gate.decided("PUT");
    await fails(kv.get(key), "FencekvError key_not_found not_applied");
  },

  async "a read is never unknown, and a missing leader is reported"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 6000 });
    await gate.faults({ match: "GET", ...noLeader }, { match: "GET", ...always(lost) });
    assert.ok((await fails(kv.get(key), "FencekvError no_leader not_applied")).temporary);
  },

  async "signals are obeyed, and keep no listeners"() {
    const { kv, gate, key } = await setUp();
    const stop = new AbortController();
    const { signal } = stop;
    await kv.withLock(key, { signal }, (lock) => lock.put(key, "v", { signal }));
    for await (const _ of kv.watch({ prefix: key, signal })) break;
    assert.deepEqual(getEventListeners(signal, "abort"), []);
    stop.abort(new Error("enough"));
    await assert.rejects(kv.delete(key, { signal }), /enough/);
    assert.deepEqual(await gate.requests("DELETE"), []);
  },

  async "values, transactions and history"() {
    const { kv, key } = await setUp();
    const bytes = Uint8Array.from({ length: 200_000 }, (_, i) => i);
    const odd = `${key}/?#% ü😀`;
    await kv.put(odd, bytes, { contentType: "image/png", reason: "größer ✓" });
    const { revision, ...value } = await kv.get(odd);
    assert.deepEqual(value, { bytes, text: null, contentType: "image/png", version: 1 });
    await kv.withLock(`${key}/`, async (lock) => {
      await lock.delete(odd, { ifRevision: revision });
      await lock.txn([
        { op: "put", key: `${key}/a`, value: bytes },
        { op: "put", key: `${key}/b`, value: "" },
      ]);
    });
    assert.equal((await kv.meta(odd)).history[0].reason, "größer ✓");
    const { keys } = await kv.list({ prefix: `${key}/`, values: true });
    assert.deepEqual(keys.map(bytesOf), [bytes, new Uint8Array()]);
    assert.equal((await kv.get(`${key}/b`)).text, "");
  },

  async "all pages show one revision"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 60_000 });
    for (const name of "abc") await kv.put(`${key}/${name}`, "old");
    await gate.faults({ match: "GET /v1/kv", do: "hold-answer" });
    const all = kv.listAll({ prefix: `${key}/`, values: true, limit: 1 });
    await gate.decided("GET /v1/kv");
    await other.put(`${key}/c`, "new");
    await gate.release();
    assert.deepEqual((await all).keys.map(({ value }) => value), ["old", "old", "old"]);
  },

  async "mistakes are found before they do harm"() {
    for (const mistake of [
      () => new Client([]),
      () => new Client("localhost:8700"),
      () => new Client([...shared.endpoints, "http://localhost.example"], { secret: "fkv_x" }),
      () => other.read(".example/"),
      () => other.put("a/../b", "v"),
      () => other.put("a", "v", { reason: "two\nlines" }),
      () => other.put("a", "v", { requestId: "" }),
      () => other.txn({ resource: "a", ops: [{ op: "delete", key: "a", ifRevision: NaN }] }),
      () => other.acquire("a", { ttlMs: 1000, ifToken: NaN }),
      () => other.lock("a", { graceMs: 10_000 }),
      () => other.lock("a", { waitMs: Infinity }),
      // @ts-expect-error
      () => other.put("a", { not: "text" }),
      // @ts-expect-error
      () => other.put("a", "v", { ifRevison: 1 }),
      // @ts-expect-error
      () => other.lock("a", { ttl: 5 }),
    ]) {
      const want = { code: "invalid_request", outcome: "not_applied" };
      await assert.rejects(async () => mistake(), want, String(mistake));
    }
    new Client("http://mesh.example", { secret: "fkv_x", allowPlaintext: true });
  },
};
