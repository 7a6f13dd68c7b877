// If these fail, a config breaks in ways that only JavaScript has. TestConfig has the shared cases.

import assert from "node:assert/strict";
import { fails, other, setUp, until } from "./driver.js";

export default {
  async "a config checks its arguments"() {
    const { kv, key } = await setUp();
    const invalid = "FencekvError invalid_request not_applied";
    for (const layers of [[], ["a"], ["rollouts/", "a/"]]) await fails(kv.config(layers), invalid);
    for (const options of [{ optional: "b/" }, { check: {} }, { chek() {} }, { cache: 1 }]) {
      await fails(kv.config("a/", /** @type {any} */ (options)), invalid);
    }
    await other.put(`${key}/n`, "1");
    await assert.rejects(kv.config(`${key}/`, { check: ({ n }) => n > 1 }), /returned false/);
    const stop = new AbortController();
    stop.abort(new Error("enough"));
    await assert.rejects(kv.config(`${key}/`, { signal: stop.signal }), /enough/);
  },

  async "a report says that check has returned false"({ signal }) {
    const { kv, key } = await setUp();
    await other.put(`${key}/n`, "1");
    const config = await kv.config(`${key}/`, { check: ({ n }) => n < 2, onError() {}, signal });
    await other.put(`${key}/n`, "2");
    let reason;
    await until(async () => {
      const { keys } = await other.list({ prefix: `rollouts/${key}/@consumers/`, values: true });
      return (reason = JSON.parse(keys[0]?.value ?? "{}").reason);
    });
    assert.equal(reason, "the program's check has returned false");
    await config.close();
  },

  async "onChange refuses a value, and closes its config"({ signal }) {
    const { kv, key } = await setUp();
    const seen = [];
    async function onChange({ n }) {
      if (n === 2) throw new RangeError("no");
      if (n === 1) return;
      await config.close();
      seen.push("closed");
    }
    await other.put(`${key}/n`, "1");
    const onError = ({ name }) => seen.push(name);
    const config = await kv.config(`${key}/`, { onChange, onError, signal });
    await other.put(`${key}/n`, "2");
    await until(() => seen.includes("RangeError"));
    assert.deepEqual(config.current, { n: 1 });
    await other.put(`${key}/n`, "3");
    await until(() => seen.includes("closed"));
    assert.deepEqual(config.current, { n: 3 });
  },
};
