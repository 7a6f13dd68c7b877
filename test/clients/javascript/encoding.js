// If these fail, text is taken for binary data or the reverse, a header is lost, or a write returns
// something else than the node has sent.

import assert from "node:assert/strict";
import { bytesOf, Client } from "fencekv";
import { fails, setUp } from "./driver.js";

const AS_NODE = { "Fencekv-Node": "n1", "Fence-Revision": "0" };

/**
 * Returns a client whose fetch is a mock, and the headers of the writes that it has sent.
 * @param {(string | null)[]} bodies of the responses to writes. The last one is repeated
 */
function mockClient(...bodies) {
  /** @type {any[]} */
  const writes = [];
  const fetch = async (_, /** @type {any} */ { method, headers }) => {
    if (method === "GET") return new Response(null, { headers: AS_NODE });
    writes.push(headers);
    return new Response(bodies.length > 1 ? bodies.shift() : bodies[0], { headers: AS_NODE });
  };
  return { kv: new Client("http://127.0.0.1:8700", { fetch }), writes };
}

export default {
  async "a path keeps its slashes, unless somebody could take it for another key"() {
    for (const [key, want] of Object.entries({
      "a/b c": "a/b%20c", "a/": "a/", "a/.b/..c/...": "a/.b/..c/...", "a%2Fb": "a%252Fb",
      "/a": "%2Fa", "a//b": "a%2F%2Fb", "a/./b": "a%2F.%2Fb", "../a": "..%2Fa", "a/..": "a%2F..",
    })) {
      let path;
      const fetch = async (/** @type {any} */ url) => {
        path = new URL(url).pathname;
        return new Response("{}", { headers: AS_NODE });
      };
      await new Client("http://127.0.0.1:8700", { fetch }).timeline(key);
      assert.equal(path, `/v1/timeline/${want}`);
    }
  },

  async "a value has a text only if it is UTF-8"() {
    const { kv, key } = await setUp();
    /** @type {[number[], string | null][]} */
    const cases = [
      [[], ""],
      [[0], "\0"],
      [[0xef, 0xbb, 0xbf], "\ufeff"],
      [[0xef, 0xbf, 0xbd], "\ufffd"],
      [[0xf4, 0x8f, 0xbf, 0xbf], "\u{10ffff}"],
      [[0xf4, 0x90, 0x80, 0x80], null], // beyond Unicode
      [[0xf5, 0x80, 0x80, 0x80], null],
      [[0xff], null],
      [[0x80], null],
      [[0xc0, 0x80], null], // too long a form
      [[0xed, 0xa0, 0x80], null], // a surrogate
      [[0xe2, 0x82], null], // cut short
    ];
    for (const start of ["", "a".repeat(255), "a".repeat(1000)]) {
      for (const [end, text] of cases) {
        const bytes = Uint8Array.from([...new TextEncoder().encode(start), ...end]);
        await kv.put(key, bytes);
        const value = await kv.get(key);
        assert.deepEqual([value.bytes, value.text], [bytes, text === null ? null : start + text]);
      }
    }
  },

  async "bytes survive Base64 at any length"() {
    const { kv, key } = await setUp();
    for (const length of [1, 4095, 4096, 4097, 250_000]) {
      const value = Uint8Array.from({ length }, (_, i) => 255 - (i % 257));
      await kv.txn({ resource: key, ops: [{ op: "put", key, value }] });
      const { keys } = await kv.list({ prefix: key, values: true });
      assert.deepEqual([(await kv.get(key)).bytes, bytesOf(keys[0])], [value, value]);
    }
  },

  async "a mock of fetch gets the headers that have a value"() {
    const { kv, writes } = mockClient("{}");
    const token = /** @type {any} */ (2n ** 63n - 1n);
    await kv.put("k", "v", { token, ifRevision: 0, reason: "", contentType: undefined });
    const [headers] = writes;
    delete headers.Via; // of Bun and Deno
    const id = headers["Request-Id"];
    const want = { "Fence-Token": token, "If-Match": '"0"', "Request-Id": id, "Request-Base": 0 };
    assert.deepEqual(headers, want);
    const error = await fails(
      kv.put("k", "v", { contentType: "a\nb" }), "FencekvError invalid_request not_applied");
    assert.match(error.message, /Content-Type can't be sent/);
  },

  async "each write has a new ID of 32 hexadecimal digits"() {
    const { kv, writes } = mockClient("{}");
    for (let i = 0; i < 100; i++) await kv.put("k", "v");
    const ids = writes.map((headers) => headers["Request-Id"]);
    for (const id of ids) assert.match(id, /^[0-9a-f]{32}$/);
    assert.equal(new Set(ids).size, ids.length);
  },

  async "a write returns the first response that is whole JSON"() {
    const written = { revision: Number.MAX_SAFE_INTEGER, key: "ü" };
    const { kv, writes } = mockClient(null, '{"revision":9', JSON.stringify(written));
    assert.deepEqual(await kv.put("k", "v"), written);
    assert.equal(writes.length, 3);
  },
};
