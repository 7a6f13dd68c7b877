// If these fail, a program misses a change, or sees it twice.

import assert from "node:assert/strict";
import { fails, other, setUp } from "./driver.js";

const WATCH = "GET /v1/watch";

/** Returns the next `count` changed values. */
export async function valuesOf(events, count) {
  const values = [];
  while (values.length < count) {
    const { changes = [] } = (await events.next()).value;
    values.push(...changes.map(({ value }) => value));
  }
  return values;
}

export default {
  async "a watch continues after half an event"() {
    const { kv, gate, key } = await setUp();
    const prefix = `${key}/`;
    const { storeRevision } = await kv.list({ prefix });
    const values = ["first", "✓".repeat(80_000), "last"];
    for (const value of values) await other.put(`${prefix}a`, value);
    await gate.faults({ match: WATCH, do: "cut-answer", bytes: 1000, times: 2 });
    const retries = [];
    const events = kv.watch({ prefix, after: storeRevision, onRetry: (e) => retries.push(e.code) });
    assert.deepEqual(await valuesOf(events, 3).finally(() => events.return()), values);
    assert.deepEqual(retries, ["unreachable", "unreachable"]);
  },

  async "a watch skips events that it doesn't know"() {
    const { kv, gate, key } = await setUp();
    const { storeRevision } = await kv.list({ prefix: key });
    await other.put(key, "v");
    const body = `{"type":"hint"}\n{"type":"hint","revision":9e15,"changes":7}\n`;
    const header = { "Fencekv-Node": "n1" };
    await gate.faults({ match: WATCH, do: "answer", status: 200, header, body });
    const events = kv.watch({ prefix: key, after: storeRevision });
    const { value } = await events.next().finally(() => events.return());
    assert.deepEqual([value?.type, value?.changes?.[0].value], ["change", "v"]);
  },

  async "changes that arrive together before an end cost a follower one tree"() {
    const { kv, gate, key } = await setUp();
    const lines = Array.from({ length: 20 }, (_, i) => {
      const revision = 1e9 + i;
      return { type: "change", revision, changes: [{ key: `${key}/${i}`, revision }] };
    });
    const end = { type: "end", code: "slow_reader" };
    const body = [...lines, end].map((line) => `${JSON.stringify(line)}\n`).join("");
    const header = { "Fencekv-Node": "n1" };
    await gate.faults({ match: WATCH, do: "answer", status: 200, header, body });
    const sizes = [];
    for await (const { keys } of kv.follow({ prefix: `${key}/` })) {
      sizes.push(keys.length);
      if (keys.length === lines.length) break;
    }
    assert.deepEqual(sizes, [0, lines.length]);
  },

  async "a watch leaves a node that does not answer"() {
    const { kv, gate } = await setUp({ timeoutMs: 1000 });
    await gate.faults({ match: WATCH, do: "hold-answer", node: 0, times: -1 });
    const events = kv.watch({ prefix: "quiet/" });
    assert.equal((await events.next()).value?.type, "bookmark");
    await events.return();
  },

  async "follow shows nothing that the program has changed in an earlier tree"() {
    const { kv, key } = await setUp();
    await kv.put(`${key}/password`, "secret");
    const trees = kv.follow({ prefix: `${key}/` });
    delete (await trees.next()).value?.keys[0].value;
    await kv.put(`${key}/user`, "web");
    assert.equal((await trees.next()).value?.keys[0].value, "secret");
    await trees.return();
  },

  async "a signal ends a watch that waits"() {
    const stop = new AbortController();
    const events = other.watch({ prefix: "quiet/", signal: stop.signal });
    await events.next();
    const next = events.next();
    stop.abort();
    assert.equal((await next).done, true);
  },

  async "a watch ends only if another connection can't help"() {
    const { kv, gate } = await setUp();
    await gate.faults(...["slow_reader", "no_leader", "compacted"].map((code) => ({
      match: WATCH, do: "answer", status: 200, header: { "Fencekv-Node": "n1" },
      body: `${JSON.stringify({ type: "end", code })}\n`,
    })));
    await fails(kv.watch().next(), "FencekvError compacted not_applied");
  },
};
