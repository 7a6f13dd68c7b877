// If these fail, a revision or token of the wrong type is dropped and the call writes something
// else, or a call that has always worked is refused.

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { setUp } from "./driver.js";

const NO_OPTIONS = [
  NaN, -1, 0, 7, 7n, true, () => 7, new AbortController().signal, new Map([["reason", "x"]]),
  new Date(), Promise.resolve({ ifRevision: 7 }), new Map([["token", 7]]),
];
const NO_JSON = [NaN, Infinity, new Date(NaN), () => 7, Symbol("7")];

export default {
  async "a condition of the wrong type is refused"() {
    const { key: name, gate, ...rest } = await setUp();
    const kv = /** @type {any} */ (rest.kv);
    const [resource, key] = [`${name}/`, `${name}/k`];
    const ops = [{ op: "put", key, value: "v" }];
    const lock = await kv.lock(`${name}-locked/`, { ttlMs: 3_600_000 });
    const sent = (await gate.requests("")).length;

    /** @type {[unknown[], ...((wrong: any) => Promise<unknown>)[]][]} */
    const mistakes = [
      [
        NO_OPTIONS,
        (options) => kv.put(key, "v", options),
        (options) => kv.put(key, "v", options, { reason: "too late" }),
        (options) => kv.delete(key, options),
        (options) => kv.erase(key, options),
        (options) => kv.txn({ resource, ops }, options),
        (options) => kv.rollback(resource, {}, options),
        (options) => kv.revoke(key, options),
        (options) => lock.put(key, "v", options),
        (options) => lock.delete(key, options),
        (options) => lock.txn(ops, options),
        (options) => kv.setPolicy(resource, { maxKeys: 9 }, options),
        (options) => kv.touch(key, options),
        (options) => kv.seal(key, "id", options),
        (options) => kv.get(key, options),
        (options) => kv.meta(key, options),
        (options) => kv.document(resource, options),
        (options) => kv.listAll(options),
        (options) => kv.watch(options).next(),
        (options) => kv.lock(key, options),
        (options) => kv.register(key, "v", options),
        (options) => kv.config(resource, options),
      ],
      [
        [7, { ifRevision: 7 }],
        (extra) => kv.put(key, "v", {}, extra),
        (extra) => kv.delete(key, undefined, extra),
      ],
      [
        [{ contentType: "text/plain" }, { base: 7 }],
        (options) => kv.delete(key, options),
        (options) => kv.txn({ resource, ops }, options),
        (options) => kv.seal(key, "id", options),
      ],
      [
        [{ token: lock.token + 1 }],
        (options) => lock.put(key, "v", options),
        (options) => lock.delete(key, options),
      ],
      [
        [NaN, 7, 7n, true, new Date(), Promise.resolve(), new Map(), [], new Set(), async () => 7],
        (target) => kv.rollback(resource, target),
        (target) => kv.checkRollback(resource, target),
      ],
      [
        NO_JSON,
        (to) => kv.rollback(resource, { to }),
        (only) => kv.rollback(resource, { only }),
        (tokens) => kv.rollback(resource, { tokens }),
        (ifUnchangedSince) => kv.rollback(resource, { ifUnchangedSince }),
        (tokens) => kv.txn({ resource, ops, tokens }),
        (unchanged) => kv.txn({ resource, ops, unchanged }),
        (ifRevision) => kv.txn({ resource, ops: [{ ...ops[0], ifRevision }] }),
        (ifExists) => kv.txn({ resource, ops: [{ ...ops[0], ifExists }] }),
        (ifRevision) => kv.putWithTtl(key, "v", { ttlMs: 1000, ifRevision }),
        (ifToken) => kv.acquire(key, { ttlMs: 1000, ifToken }),
      ],
      [
        [""],
        (token) => kv.put(key, "v", { token }),
        (token) => kv.putWithTtl(key, "v", { ttlMs: 1000, token }),
        (token) => kv.delete(key, { token }),
        (token) => kv.revoke(lock.resource, { token }),
        (token) => kv.touch(lock.resource, { token }),
        (ifRevision) => kv.put(key, "v", { ifRevision }),
        (to) => kv.rollback(resource, { to }),
        (ifToken) => kv.acquire(key, { ttlMs: 1000, ifToken }),
      ],
      [
        [[]],
        (token) => kv.put(key, "v", { token }),
        (token) => kv.putWithTtl(key, "v", { ttlMs: 1000, token }),
      ],
    ];
    const want = { code: "invalid_request", outcome: "not_applied", status: 0 };
    for (const [values, ...calls] of mistakes) {
      for (const call of calls) {
        for (const value of values) {
          await assert.rejects(call(value), want, `${call} with ${inspect(value)}`);
        }
      }
    }
    assert.equal((await gate.requests("")).length, sent);
    await lock.release();
  },

  async "a read takes an empty revision for none"({ signal }) {
    const { key: name, ...rest } = await setUp();
    const kv = /** @type {any} */ (rest.kv);
    const [prefix, key] = [`${name}/`, `${name}/k`];
    const { revision: from } = await kv.put(key, "old");
    await kv.put(key, "new");
    const keysOf = ({ keys }) => keys.map((each) => each.key);

    assert.equal((await kv.get(key, { revision: "", version: "" })).text, "new");
    assert.deepEqual(keysOf(await kv.list({ prefix, revision: "" })), [key]);
    assert.deepEqual(keysOf(await kv.listAll({ prefix, revision: "" })), [key]);
    assert.deepEqual(keysOf(await kv.diff({ prefix, from, to: "" })), [key]);
    for await (const event of kv.watch({ prefix, after: "", signal })) {
      if (event.type === "change") break;
      await kv.put(key, "newer");
    }
  },

  async "absent conditions and extra arguments keep their results"() {
    const { key: name, ...rest } = await setUp();
    const kv = /** @type {any} */ (rest.kv);
    const [resource, key] = [`${name}/`, `${name}/k`];
    for (const absent of [null, false, ""]) await kv.put(key, "old", absent);
    for (const token of [null, false]) await kv.put(key, "old", { token });
    for (const target of [null, false, { to: null, only: null, tokens: null }]) {
      await kv.txn({ resource, tokens: null, ops: [{ op: "put", key, value: "new" }] });
      await kv.rollback(resource, target);
      assert.equal((await kv.get(key)).text, "old");
    }

    const keys = [`${name}/a`, `${name}/b`];
    for (const each of keys) await kv.put(each, "v");
    await Promise.all(keys.map(kv.get.bind(kv)));
    await Promise.all(keys.map(kv.delete.bind(kv)));
    await kv.withLock(resource, async (lock) => {
      const batches = keys.map((each) => [{ op: "put", key: each, value: "v" }]);
      await Promise.all(batches.map(lock.txn.bind(lock)));
      await Promise.all([...keys, key].map(lock.delete.bind(lock)));
    });
    assert.deepEqual((await kv.list({ prefix: resource })).keys, []);
  },
};
