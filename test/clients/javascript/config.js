// If these fail, a config breaks in ways that only JavaScript has. TestConfig has the shared cases.

import assert from "node:assert/strict";
import { fails, other, problem, setUp, until } from "./driver.js";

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

  async "onChange refuses a value, and closes its config"({ signal }) {
    const { kv, key } = await setUp();
    const seen = [];
    async function onChange({ n }) {
      if (n === 2) throw new RangeError("no");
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
