// If these fail, a health check breaks in ways that only JavaScript has. Package contract has the
// shared cases.

import assert from "node:assert/strict";
import { versions } from "node:process";
import { fails, isNode, other, run, runtime, setUp, until } from "./driver.js";

/** Returns the report of the only consumer of a prefix. @param {string} prefix */
async function reportOf(prefix) {
  const { keys } = await other.list({ prefix: `rollouts/${prefix}@consumers/`, values: true });
  return JSON.parse(keys[0]?.value ?? "{}");
}

/**
 * Returns how a program of healthprograms.js has ended.
 * @param {string} name @param {string[]} flags of the runtime
 */
async function endOf(name, ...flags) {
  const args = [...flags, "healthprograms.js", name];
  const ended = await run(runtime[0], args).catch((error) => error);
  return `${ended.stdout}${ended.stderr}${ended.signal ?? ended.code ?? 0}`;
}

export default {
  async "a health check has its options checked"() {
    const kv = /** @type {any} */ ((await setUp()).kv);
    const invalid = "FencekvError invalid_request not_applied";
    const wrongTimes = [-1, NaN, "60s"].map((healthyWithinMs) => ({ health() {}, healthyWithinMs }));
    for (const options of [{ health: "http://127.0.0.1/" }, ...wrongTimes]) {
      await fails(kv.config("a/", options), invalid);
      await fails(kv.follow({ prefix: "a/", ...options }).next(), invalid);
    }
  },

  async "a follower reports its health check"({ signal }) {
    const { kv, key } = await setUp();
    const prefix = `${key}/`;
    await other.put(`${prefix}password`, "swordfish");
    let works = false;
    function health() {
      if (!works) throw new Error("wrong password swordfish");
    }
    const stop = new AbortController();
    signal.addEventListener("abort", () => stop.abort());
    const trees = kv.follow({ prefix, health, healthyWithinMs: 2000, signal: stop.signal });
    const { storeRevision } = (await trees.next()).value ?? assert.fail("no tree");
    await until(async () => (await reportOf(prefix)).sick);
    const { state, reason, failed, running } = await reportOf(prefix);
    assert.deepEqual({ state, reason, failed, running }, {
      state: "refused", failed: storeRevision, running: 0,
      reason: `fails its health check: wrong password <${prefix}password>`,
    });
    works = true;
    await other.put(`${prefix}password`, "corrected");
    await trees.next();
    await until(async () => (await reportOf(prefix)).running > storeRevision);
    stop.abort();
    await trees.next();
  },

  async "a health check follows its rules in simulated time"() {
    if (isNode) assert.equal(await endOf("simulated"), "0");
  },

  async "a health check runs outside the request that has started it"() {
    assert.equal(await endOf("startedInRequest"), "0");
    if (isNode) assert.equal(await endOf("importedInRequest"), "0");
    if (!isNode || parseInt(versions.node) < 24) return;
    for (const name of ["startedInRequest", "importedInRequest"]) {
      assert.equal(await endOf(name, "--no-async-context-frame"), "0");
    }
  },

  async "a health check that can't work warns once"() {
    if (isNode) assert.equal(await endOf("useless"), "0");
  },

  async "a health check leaves the end of a process as it is"() {
    if (!isNode) return; // the guide promises this only for Node.js
    assert.equal(await endOf("idle"), "0");
    assert.equal(await endOf("handled"), "0");
    assert.equal(await endOf("unhandled"), "SIGTERM");
    assert.equal(await endOf("raisedAgain"), "SIGTERM");
  },
};
