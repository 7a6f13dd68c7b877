// The programs of health.js. They need no node.

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { EventEmitter } from "node:events";
import process from "node:process";
import { setImmediate } from "node:timers/promises";

const lib = "./node_modules/fencekv/lib";
const requests = new AsyncLocalStorage();
if (process.argv[2] === "importedInRequest") {
  await requests.run("the import", () => import(`${lib}/healthcheck.js`));
}
const { Config } = await import(`${lib}/config.js`);
const { HealthCheck } = await import(`${lib}/healthcheck.js`);
const { ValueMask, valuesOfDocument } = await import(`${lib}/mask.js`);

/** Starts the checks of a program that has accepted its values. @param {Function} health */
function start(health, withinMs = 60_000) {
  const check = new HealthCheck({ health, withinMs }, () => {});
  check.note("healthy");
  return check;
}

const stateOf = (check) => check.combine("healthy").state;

function terminate() {
  process.kill(process.pid, "SIGTERM");
  setTimeout(() => assert.fail("the program still runs"), 30_000);
}

/** @typedef {(ms: number) => Promise<void>} Pass lets time pass */

/** @param {Pass} pass */
async function checkResults(pass) {
  const refused = new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } });
  /** @type {[Function, string][]} */
  const cases = [
    [() => {}, ""],
    [async () => true, ""],
    [async () => new EventEmitter(), ""],
    [async () => ({ status: 204 }), ""],
    [async () => ({ status: 503 }), "status 503"],
    [() => Object.assign(new EventEmitter(), { statusCode: 200 }), ""],
    [async () => ({ statusCode: 500 }), "status 500"],
    [() => ({ pid: 7, signal: null, status: 1 }), "exit code 1"],
    [async () => new Error("down"), "down"],
    [() => new EventEmitter(), "it has returned work that has not ended"],
    [() => () => false, "it has returned work that has not ended"],
    [function* () { yield false; }, "it has returned work that has not ended"],
    [() => new Response("fine"), ""],
    [async () => false, "it has returned false"],
    [() => new Response("a secret", { status: 503 }), "status 503"],
    [() => assert.fail("down"), "down"],
    [() => Promise.reject(refused), "fetch failed: ECONNREFUSED"],
    [() => Promise.reject(), "no reason given"],
    [() => Promise.reject(null), "no reason given"],
  ];
  for (const [health, failure] of cases) {
    const check = start(health);
    await pass(1500);
    assert.deepEqual([stateOf(check), check.failure], [failure ? "trying" : "healthy", failure]);
    check.stop();
  }
}

/** @param {Pass} pass */
async function checkSignal(pass) {
  const signals = [];
  const check = start((signal) => new Promise((resolve) => {
    signals.push(signal);
    signal.addEventListener("abort", resolve);
  }));
  await pass(3900);
  assert.equal(signals[0].aborted, false);
  await pass(3000);
  assert.deepEqual(signals.map(({ aborted }) => aborted), [true, false]);
  assert.equal(stateOf(check), "trying");
  check.stop();
  assert.equal(signals[1].aborted, true);
}

/** @param {Pass} pass */
async function checkBlockedLoop(pass) {
  const clock = performance.now;
  let blockedMs = 0;
  performance.now = () => clock() + blockedMs;
  const check = start(() => new Promise((resolve) => setTimeout(resolve, 2000)), 8000);
  for (let step = 0; step < 7; step++) {
    await pass(500);
    if (step >= 2) blockedMs += 4000;
  }
  assert.equal(stateOf(check), "healthy");
  check.stop();
  performance.now = clock;
}

/** @param {Pass} pass */
async function checkSlowStart(pass) {
  const { Reporter } = await import(`${lib}/report.js`);
  const { Registration } = await import(`${lib}/register.js`);
  Object.assign(Registration, { replace() {}, awaitPut() {}, async closeWith() {} });
  const offer = { bytes: new TextEncoder().encode('{"revision":1,"document":{"a":1}}') };
  const answers = [offer];
  const nodes = { send: () => answers.pop() ?? new Promise(() => {}) };
  const newReporter = (prefixes, name, health) =>
    new Reporter("k", { prefixes, name, health, put: () => ({}), register: () => ({}) });
  let calls = 0;
  const starting = Config.start(nodes, newReporter, ["k/"], {
    check: () => new Promise((resolve) => setTimeout(resolve, 90_000)),
    health: () => calls++,
  });
  await pass(90_500);
  assert.equal(calls, 0, "a check has run before the program accepted its values");
  await pass(1000);
  await (await starting).close();
  await pass(20_000);
  assert.equal(calls, 1);
}

function checkMask() {
  const mask = new ValueMask();
  mask.add(valuesOfDocument({ db: { url: "pg://u:swordfish@h" }, size: 16, pin: 4711 }));
  mask.accept();
  for (let i = 0; i < 20; i++) mask.add(valuesOfDocument({ db: { url: `a b/${i}` }, none: null }));
  const text = `swordfish, 16,\n4711, a%20b%2F19, ${btoa("a b/18")}`;
  assert.equal(mask.hide(text), "<db>, 16, <pin>, <db>, <db>");
  assert.equal(mask.hide(`${"x".repeat(796)}swordfish and more`), `${"x".repeat(796)}<db>`);
}

// Starts two checks in a request. Neither may see that request, or a store of the other.
async function checkContext() {
  const transactions = new AsyncLocalStorage();
  const seen = [];
  const alive = setInterval(() => {}, 1000);
  const checkOnce = () => new Promise((resolve) => start(() => {
    seen.push(requests.getStore(), transactions.getStore());
    transactions.enterWith("of a check");
    // The queries of some libraries begin only when they are awaited.
    return { then: () => resolve(seen.push(requests.getStore())) };
  }));
  await requests.run("a request", () => Promise.all([checkOnce(), checkOnce()]));
  clearInterval(alive);
  assert.deepEqual(seen, Array(6).fill(undefined));
}

/** @param {Pass} pass */
async function checkWarnings(pass) {
  const { healthOptionsOf } = await import(`${lib}/healthcheck.js`);
  /** @type {[Function, number, RegExp][]} */
  const cases = [
    [() => {}, 60_000, /^$/],
    [() => {}, 60, /^fencekv: healthyWithinMs is 60, .*$/],
  ];
  for (const [health, withinMs, want] of cases) {
    const warnings = [];
    console.warn = (text) => warnings.push(text);
    const check = start(healthOptionsOf(health, withinMs).health, withinMs);
    await pass(12_000);
    assert.equal(stateOf(check), "healthy");
    assert.match(warnings.join("\n"), want, String(health));
    check.stop();
  }
}

const programs = {
  startedInRequest: checkContext,
  importedInRequest: checkContext,
  useless: async () => checkWarnings((await import("./simulated.js")).pass),

  async simulated() {
    const { pass } = await import("./simulated.js");
    await checkResults(pass);
    await checkSignal(pass);
    await checkBlockedLoop(pass);
    await checkSlowStart(pass);
    checkMask();
  },

  idle: () => start(() => process.exit(1)),

  async handled() {
    const { pass } = await import("./simulated.js");
    const { setInterval, clearInterval } = globalThis;
    for (const isHandlerFirst of [true, false]) {
      const handle = () => new Promise((resolve) => process.once("SIGTERM", resolve));
      const early = isHandlerFirst && handle();
      let calls = 0;
      start(() => calls++);
      const handled = early || handle();
      await pass(2000);
      const alive = setInterval(() => {}, 1000);
      process.kill(process.pid, "SIGTERM");
      await handled;
      clearInterval(alive);
      await pass(30_000);
      assert.equal(calls, 1);
    }
  },

  async unhandled() {
    start(() => {});
    const handler = () => {};
    process.on("SIGTERM", handler);
    await setImmediate();
    process.off("SIGTERM", handler);
    terminate();
  },

  // Libraries that clean up at an exit do this.
  raisedAgain() {
    process.on("SIGTERM", function cleanUp() {
      if (process.listenerCount("SIGTERM") > 1) return;
      process.off("SIGTERM", cleanUp);
      process.kill(process.pid, "SIGTERM");
    });
    start(() => {});
    terminate();
  },
};
await programs[process.argv[2]]();
