// If these fail, two workers believe that they hold a lock, or a lock stays held for nobody.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { fails, isNode, other, problem, setUp, shared, until } from "./driver.js";

const ACQUIRE = "POST /v1/acquire";
const RENEW = "POST /v1/renew";
const LOST = "LockLostError lock_lost not_applied";
const LONG = { ttlMs: 600_000 };

const takeOver = (key) => other.acquire(key, { ...LONG, waitMs: 30_000 });
const queued = (key, count) => until(async () => (await other.getLock(key)).waiting === count);
const workForever = ({ signal }) => sleep(50_000, null, { signal });

async function startWorker(key, fault) {
  const worker = fork("worker.js", [shared.endpoints[0], key, fault]);
  const exit = once(worker, "exit");
  await once(worker, "message");
  return { worker, succeeded: async () => assert.deepEqual(await exit, [0, null]) };
}

export default {
  async "a waiter gets the slot that becomes free, and its key ends with the lease"() {
    const { kv, key } = await setUp();
    const [prefix, options] = [`${key}/`, { ...LONG, slots: 2, key: "owner" }];
    const first = await other.lock(prefix, { ...options, value: new Uint8Array([255]) });
    const second = await other.lock(prefix, { ...options, value: "B" });
    const third = kv.withLock(prefix, { ...options, value: "C", waitMs: 30_000 }, async (lock) =>
      [lock.slot, (await kv.get(`${lock.resource}owner`)).text]);
    await until(() => other.getLock(prefix).catch(() => false)); // it is listed once somebody waits
    await second.release();
    assert.deepEqual([first.slot, await third], [0, [1, "C"]]);
    await first.release();
    assert.deepEqual((await kv.list({ prefix })).keys, []);
  },

  async "a waiter confirms its key, unless nobody renews its lease"() {
    const { kv, gate, key } = await setUp();
    const [held, options] = [await other.acquire(key, LONG), { ...LONG, waitMs: 30_000 }];
    const work = kv.withLock(key, { ...options, value: "B" }, () => other.get(key));
    await queued(key, 1);
    await other.release(held);
    assert.equal((await work).text, "B");
    assert.match((await gate.requests(ACQUIRE))[0].header.Prefer, /confirm-grant/);
    await gate.arrived(RENEW);
    await kv.acquire(key, { ...options, value: "C" });
    assert.doesNotMatch((await gate.requests(ACQUIRE)).at(-1).header.Prefer, /confirm-grant/);
  },

  async "a value with a TTL can be replaced, and ends"() {
    const { kv, key } = await setUp();
    await kv.putWithTtl(key, "A", { ...LONG, ifRevision: 0, contentType: "text/plain" });
    assert.equal((await kv.get(key)).contentType, "text/plain");
    await kv.putWithTtl(key, "B", { ttlMs: 1000 });
    await until(async () => (await kv.meta(key)).deleted === true);
  },

  async "a lease outlives its TTL although renewals get lost"() {
    const { kv, gate, key } = await setUp();
    await gate.faults({ match: RENEW, do: "lose-answer" }, { match: RENEW, do: "hold-answer" });
    const written = await kv.withLock(key, { ttlMs: 12_000 }, async (lock) => {
      await fails(other.lock(key, { waitMs: 12_500 }), "LockHeldError lock_held not_applied");
      return lock.put(key, "v");
    });
    assert.equal(written.version, 1);
    assert.equal((await other.getLock(key)).held, false);
  },

  async "the signal aborts before the next worker gets the lock"() {
    const { kv, gate, key } = await setUp();
    const lock = await kv.lock(key, { ttlMs: 12_000, graceMs: 5000 });
    let leftMs = 0;
    lock.signal.onabort = () => (leftMs = lock.remainingMs);
    await gate.faults({ match: RENEW, do: "hold-request", times: -1 });
    await takeOver(key);
    assert.ok(leftMs > 0 && leftMs <= 5000, `${leftMs} ms were left`);
    assert.equal(lock.remainingMs, 0);
    await fails(lock.put(key, "late"), LOST);
    await fails(lock.release(), "LockLostError not_holder not_applied");
  },

  async "a slow answer does not make the lease longer"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 60_000 });
    await gate.faults({ match: ACQUIRE, do: "hold-answer" });
    const work = kv.withLock(key, LONG, (lock) => lock.remainingMs);
    await gate.decided(ACQUIRE);
    await fails(other.lock(key, { waitMs: 1000 }), "LockHeldError lock_held not_applied");
    const { remainingMs = 0 } = await other.getLock(key);
    await gate.release();
    assert.ok((await work) <= remainingMs);
  },

  async "a worker is stopped with SIGSTOP"() {
    const { worker, succeeded } = await startWorker("stopped", "stop");
    await other.put("stopped", "new", { token: (await takeOver("stopped")).token });
    process.kill(worker.pid, "SIGCONT");
    await succeeded();
    assert.equal((await other.get("stopped")).text, "new");
  },

  async "a worker blocks its event loop"() {
    await (await startWorker("blocked", "block")).succeeded();
  },

  async "a worker's machine is suspended"() {
    await (await startWorker("suspended", "suspend")).succeeded();
  },

  async "a wait is longer than the lease and the timeout"() {
    const { kv, key } = await setUp({ timeoutMs: 6000 });
    await other.acquire(key, { ttlMs: 7000 });
    await kv.withLock(key, { ttlMs: 6000, waitMs: 30_000 }, (lock) => lock.put(key, "v"));
  },

  async "a waiter keeps its place when its connection breaks"() {
    const { kv, gate, key } = await setUp();
    const lease = await other.acquire(key, LONG);
    const first = kv.withLock(key, { waitMs: 30_000 }, (lock) => lock.token);
    await queued(key, 1);
    const second = takeOver(key);
    await queued(key, 2);
    await gate.cut();
    await gate.arrived(ACQUIRE, 2);
    await other.release(lease);
    assert.ok((await first) < (await second).token);
    const [before, after] = (await gate.requests(ACQUIRE)).map(({ body }) => JSON.parse(body));
    // A silent resend has the same body.
    assert.ok(isNode ? after.waitMs < before.waitMs : after.waitMs <= before.waitMs);
  },

  async "a waiter asks again if its unheard lease has ended"() {
    const { kv, gate, key } = await setUp();
    await gate.faults({ match: ACQUIRE, do: "hold-answer" });
    const work = kv.withLock(key, { waitMs: 30_000 }, (lock) => lock.put(key, "v"));
    await gate.decided(ACQUIRE);
    await other.revoke(key);
    await Promise.all([gate.cut(), work]);
  },

  async "a waiter that gives up leaves the queue"() {
    const { kv, key } = await setUp();
    await other.acquire(key, LONG);
    const stop = new AbortController();
    const lock = kv.lock(key, { waitMs: 60_000, signal: stop.signal });
    await queued(key, 1);
    stop.abort();
    await assert.rejects(lock, { name: "AbortError" });
    assert.equal((await other.getLock(key)).waiting, 0);
  },

  async "a wait that outlasts the store's records still ends with lock_held"() {
    const { kv, gate, key } = await setUp();
    await other.acquire(key, LONG);
    const forgotten = { match: "POST /v1/seal", ...problem(410, "request_expired", "unknown") };
    await gate.faults({ match: ACQUIRE, do: "lose-answer" }, forgotten);
    await fails(kv.lock(key), "LockHeldError lock_held not_applied");
  },

  async "an unheard grant is released"() {
    const { kv, gate, key } = await setUp();
    const refusal = problem(507, "storage_low");
    await gate.faults({ match: ACQUIRE, do: "lose-answer" }, { match: ACQUIRE, ...refusal });
    await fails(kv.lock(key), "FencekvError storage_low not_applied");
    assert.equal((await other.getLock(key)).held, false);
  },

  async "an unheard grant stays unknown if it can't be released"() {
    const { kv, gate, key } = await setUp({ timeoutMs: 4000 });
    await gate.faults({ match: "POST", do: "lose-answer", times: -1 });
    await fails(kv.lock(key), "OutcomeUnknownError unreachable unknown");
  },

  async "a revoke is noticed by a renewal, a write or the release"() {
    const { kv, key } = await setUp();
    const revoked = (options, work) =>
      kv.withLock(key, options, (lock) => other.revoke(key).then(() => work(lock)));
    const error = await fails(revoked({ ttlMs: 9000 }, workForever), LOST);
    assert.equal(error.cause.code, "not_holder");
    await fails(revoked(LONG, (lock) => lock.put(key, "v").catch(() => {})), LOST);
    await fails(revoked(LONG, () => {}), "LockLostError not_holder not_applied");
  },

  async "the caller's signal ends the work, and the lock is released"() {
    const { kv, gate, key } = await setUp();
    await gate.faults({ match: "POST /v1/release", do: "lose-request" });
    const stop = new AbortController();
    const work = kv.withLock(key, { signal: stop.signal }, (lock) => {
      stop.abort(new Error("enough"));
      return workForever(lock);
    });
    await assert.rejects(work, /enough/);
    assert.equal((await other.getLock(key)).held, false);
  },

  async "leases by hand"() {
    const { kv, key } = await setUp();
    const old = await kv.acquire(key, { ttlMs: 4000 });
    assert.equal((await kv.renew(old, { ttlMs: 5000 })).ttlMs, 5000);
    const { token } = await kv.acquire(key, { ...LONG, waitMs: 30_000, fence: "write" });
    await kv.put(key, "late, but first", { token: old.token });
    await kv.touch(key, { token });
    await fails(kv.put(key, "late", { token: old.token }), "LockLostError stale_owner not_applied");
    assert.equal((await kv.listLocks({ prefix: key })).locks[0].token, token);
  },
};
