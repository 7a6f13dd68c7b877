// If these fail, a program gets other numbers than the store has, or loses its configuration.

import assert from "node:assert/strict";
import { fails, other, problem, setUp, until } from "./driver.js";

export default {
  async "a document has its types, and no whole number is rounded"() {
    const { kv, key } = await setUp();
    const list = '[-9007199254740993,9007199254740991,-1.5e-3,"\\"9007199254740993\\\\",7]';
    await kv.put(`${key}/db/port`, "5432");
    await kv.put(`${key}/ids`, list, { contentType: "application/json" });
    const ids = [BigInt("-9007199254740993"), 2 ** 53 - 1, -0.0015, '"9007199254740993\\', 7];
    const text = `{"db":{"port":5432},"ids":${list}}\n`;
    assert.deepEqual(await kv.document(`${key}/`), { value: { db: { port: 5432 }, ids }, text });
  },

  async "a document is followed through an outage and an empty tree"({ signal }) {
    const { kv, gate, key } = await setUp({ timeoutMs: 1000 });
    const [prefix, codes] = [`${key}/`, new Set()];
    await fails(kv.followDocument(prefix).next(), "FencekvError key_not_found not_applied");
    await other.put(`${prefix}n`, "1");
    const documents = kv.followDocument(prefix, { signal, onRetry: ({ code }) => codes.add(code) });
    assert.deepEqual((await documents.next()).value, { value: { n: 1 }, text: '{"n":1}\n' });
    const next = documents.next();
    await gate.faults({ match: "GET /v1/document", ...problem(503, "no_leader"), times: -1 });
    await other.put(`${prefix}n`, "1");
    await until(() => codes.size > 0);
    await gate.faults();
    await other.delete(`${prefix}n`);
    await until(() => codes.has("key_not_found"));
    await other.put(`${prefix}n`, "true");
    assert.deepEqual((await next).value, { value: { n: true }, text: '{"n":true}\n' });
    await documents.return();
  },
};
