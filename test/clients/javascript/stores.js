// If these fail, a program mixes the keys of two clusters, or a healthy cluster fails its write.

import assert from "node:assert/strict";
import { Client } from "fencekv";
import { fails, isNode, other, setUp, shared, startCluster } from "./driver.js";
import { valuesOf } from "./watches.js";

const PATIENT = { timeoutMs: 45_000 }; // the machine may be busy

const newer = await startCluster();
await newer.do("leader");

const watchAcross = (old, next) => async () => {
  const { kv, gate, key: prefix } = await setUp(PATIENT, old);
  const key = `${prefix}/k`;
  await new Client(next.endpoints, PATIENT).put(key, "new");
  const { storeRevision: after, storeId } = await kv.listAll({ prefix: key });
  const running = kv.watch({ prefix: key });
  await running.next();
  await gate.reroute(next);
  const watches = [
    kv.watch({ prefix: key, after }),
    running,
    new Client(next.endpoints, PATIENT).watch({ prefix: key, after, storeId }),
  ];
  for (const events of watches) {
    const { message } = await fails(events.next(), "FencekvError compacted not_applied");
    assert.match(message, /was replaced/);
  }
  const again = await kv.listAll({ prefix: key, values: true });
  assert.equal(again.keys[0].value, "new");
  assert.notEqual(again.storeId, storeId);
  await kv.put(key, "newer");
  const events = kv.watch({ prefix: key, after: again.storeRevision });
  assert.deepEqual(await valuesOf(events, 1).finally(() => events.return()), ["newer"]);
};

// Returns a client whose first base is older than the store's records.
async function behind(...faults) {
  const story = await setUp(PATIENT);
  const header = { "Fencekv-Node": "n1", "Fence-Revision": "5" };
  const outdated = { match: "GET", do: "answer", status: 200, header, body: "{}" };
  await story.gate.faults(outdated, ...faults);
  return story;
}

// Where a request may have been resent silently, only the program's next write has a new base.
async function failUnlessRestarted(kv, key) {
  if (!isNode) await fails(kv.put(key, "v"), "OutcomeUnknownError request_expired unknown");
}

export default {
  "a watch ends at a newer cluster": watchAcross(shared, newer),
  "a watch ends at an older cluster": watchAcross(newer, shared),

  async "listAll starts again at another cluster"() {
    const { kv, gate, key } = await setUp(PATIENT);
    const prefix = `${key}/`;
    for (const name of "ab") await other.put(prefix + name, "");
    await new Client(newer.endpoints, PATIENT).put(`${prefix}c`, "");
    await gate.faults({ do: "pass" }, { do: "hold-request" });
    const list = kv.listAll({ prefix, limit: 1 });
    await gate.arrived("GET /v1/kv", 2);
    await gate.reroute(newer);
    await gate.release();
    assert.deepEqual((await list).keys.map(({ key }) => key), [`${prefix}c`]);
  },

  // The base is too high, so the store could run a late copy twice.
  async "a write gets a new base at an older cluster"() {
    const { kv, gate, key } = await setUp(PATIENT);
    const header = { "Fencekv-Node": "n1", "Fence-Revision": String(9e14), "Fence-Store": "x" };
    await gate.faults({ match: "GET", do: "answer", status: 200, header, body: "{}" });
    await failUnlessRestarted(kv, key);
    const { revision } = await kv.put(key, "v");
    assert.ok(Number((await gate.requests("PUT")).at(-1)?.header["Request-Base"]) < revision);
  },

  async "a write with an outdated base starts again"() {
    const { kv, key } = await behind();
    await failUnlessRestarted(kv, key);
    assert.equal((await kv.put(key, "v")).version, 1);
  },

  async "a write in doubt keeps its outdated base"() {
    const { kv, key } = await behind({ match: "PUT", do: "lose-request" });
    await fails(kv.put(key, "v"), "OutcomeUnknownError request_expired unknown");
  },

  async "a write with the caller's ID keeps its outdated base"() {
    const { kv, key } = await setUp(PATIENT);
    const put = kv.put(key, "v", { requestId: "mine", requestBase: 5 });
    await fails(put, "OutcomeUnknownError request_expired unknown");
  },
};
