// If this fails, a program can't find out what has changed, or can't set how long that is kept.

import assert from "node:assert/strict";
import { fails, setUp } from "./driver.js";

export default {
  async "history is kept, compared and erased"() {
    const { kv, key } = await setUp({ timeoutMs: 45_000 });
    const prefix = `${key}/`;
    await kv.setPolicy(prefix, { retentionMs: 3_600_000 });
    const { revision: from } = await kv.put(`${prefix}a`, "old");
    await kv.put(`${prefix}a`, "new");
    await kv.put(`${prefix}b`, "new", { reason: "why" });
    assert.equal((await kv.changes({ prefix, since: "1h" })).changes[0]?.reason, "why");
    const { keys } = await kv.diff({ prefix, from, values: true, limit: 1 });
    assert.deepEqual(keys.map(({ old }) => old?.value), ["old", undefined]);
    assert.equal((await kv.policies({ prefix }))[0]?.keys, 2);
    await kv.erase(`${prefix}a`);
    await fails(kv.get(`${prefix}a`, { version: 1 }), "FencekvError compacted not_applied");
  },

  async "only a write with now is stored as urgent"() {
    const { kv, key } = await setUp({ timeoutMs: 45_000 });
    const [prefix, now] = [`${key}/`, true];
    await kv.put(`${prefix}a`, "1", { now: false });
    await kv.put(`${prefix}a`, "2", { now });
    await kv.withLock(prefix, (lock) =>
      lock.txn([{ op: "put", key: `${prefix}b`, value: "1" }], { now }));
    await kv.withLock(prefix, async (lock) => {
      await lock.delete(`${prefix}b`, { now });
      await kv.rollback(prefix, { tokens: [lock.token] }, { now });
    });
    const overLasting = kv.putWithTtl(`${prefix}a`, "3", { ttlMs: 60_000, now });
    const refused = await fails(overLasting, "FencekvError invalid_request not_applied");
    assert.match(refused.message, /Change-Now/);
    const { changes } = await kv.changes({ prefix });
    assert.deepEqual(changes.map((change) => change.now), [now, now, now, now, undefined]);
    const misplaced = /** @type {any} */ ({ now });
    await fails(kv.erase(`${prefix}a`, misplaced), "FencekvError invalid_request not_applied");
  },

  async "a prefix in the place of the options is explained"() {
    const { kv } = await setUp();
    const prefix = /** @type {any} */ ("app/");
    for (const mistake of [
      () => kv.changes(prefix),
      () => kv.diff(prefix),
      () => kv.list(prefix),
      () => kv.listAll(prefix),
      () => kv.policies(prefix),
      () => kv.watch(prefix).next(),
    ]) {
      const error = await fails(mistake(), "FencekvError invalid_request not_applied");
      assert.match(error.message, /options must be an object/, String(mistake));
    }
  },
};
