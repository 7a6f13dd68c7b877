/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { optionsIn } from "./conditions.js";
import { briefId, jsonOf, pathOf, post } from "./encoding.js";
import { errorOf, invalid, LockLostError } from "./errors.js";
import { Deadline, onAbort, pauseSince, startTimer, within } from "./time.js";
import { URGENT, urgentPace } from "./traffic.js";

const CLEANUP_MS = 5000; // to give back a lock. By default, that is enough to try a second node
const CLOCK_CHECK_MS = 250; // timers stop during a suspend, so a lock looks at the clocks often
const MIN_SURVIVING_TTL_MS = 5000; // such a lease must outlast an election
const ELECTION_MS = 2500; // even with a second vote

// A lease is counted from when the last answered request was sent. The store counts from when it
// decided, which is later. So nobody else gets the lock while remainingMs is above zero.
export class Lock {
  slot;
  #client;
  #nodes;
  #lease; // the answer to the acquire
  #graceMs;
  #releaseId;
  #released; // the answer to the release
  #ended = new AbortController();
  #hasEnded = false;
  #sent; // a Stopwatch, started with the last answered request
  #lastsMs; // from then on
  #renewing = false;
  #renewalError;
  #cancelTick;
  #tickAt = Infinity; // when the timer is due
  #pausedMs = 0; // since the last renewal began

  constructor(client, nodes, answer, graceMs) {
    this.#client = client;
    this.#nodes = nodes;
    this.#lease = jsonOf(answer);
    this.#graceMs = graceMs;
    this.#countFrom(answer);
    this.resource = this.#lease.resource;
    this.token = this.#lease.token;
    this.signal = this.#ended.signal;
  }

  static async start(client, nodes, answer, graceMs, signal) {
    const lock = new Lock(client, nodes, answer, graceMs);
    const limit = within(lock.#lease.ttlMs, signal);
    try {
      // After a wait, the lock was granted an unknown time after the acquire was sent.
      // A renewal also writes a pending key, because it shows that the waiter is still alive.
      if (lock.#lease.keyPending || lock.#untilRenewal() <= 0) await lock.#renew(limit.signal);
      signal?.throwIfAborted();
    } catch (error) {
      await lock.release({ signal: cleanupSignal() }).catch(() => {});
      signal?.throwIfAborted();
      throw lock.#lostError("it could not be renewed after the wait", lock.#renewalError ?? error);
    } finally {
      limit.abort();
    }
    lock.#keepAlive(signal);
    return lock;
  }

  get remainingMs() {
    return Math.max(0, Math.floor(this.#lastsMs - this.#sent.elapsedMs));
  }

  async put(key, value, ...rest) {
    const options = this.#withToken(optionsIn(rest));
    return this.#guard(options, () => this.#client.put(key, value, options));
  }

  async delete(key, ...rest) {
    const options = this.#withToken(optionsIn(rest));
    return this.#guard(options, () => this.#client.delete(key, options));
  }

  async txn(ops, ...rest) {
    const options = optionsIn(rest);
    const transaction = { resource: this.resource, tokens: [this.token], ops };
    return this.#guard(options, () => this.#client.txn(transaction, options));
  }

  async release(options) {
    this.#lastsMs = 0;
    this.#end(new DOMException("The lock was released.", "AbortError"));
    const requestId = (this.#releaseId ??= briefId());
    this.#released ??= await this.#client.release(this.#lease, { ...options, requestId });
  }

  #withToken(options) {
    if (options.token && Number(options.token) !== this.token) {
      throw invalid("A lock sends its own token.\nTo send another one, call the client's method.");
    }
    return { ...options, token: this.token };
  }

  // A write that has begun continues even if the lock ends, and so does a resend. The token makes
  // that safe, and the caller learns the outcome.
  async #guard(options, write) {
    if (options.requestBase === undefined) this.signal.throwIfAborted();
    try {
      return await write();
    } catch (error) {
      if (error instanceof LockLostError) this.#endByRefusal(error);
      throw error;
    }
  }

  #keepAlive(callerSignal) {
    const unlisten = onAbort(callerSignal, () => this.#end(callerSignal.reason));
    onAbort(this.signal, () => {
      this.#cancelTick?.();
      unlisten();
    });
    // No timer fires while the event loop is blocked. So asking the signal checks the clocks.
    const aborted = () => {
      this.#endIfExpired();
      return Reflect.get(AbortSignal.prototype, "aborted", this.signal);
    };
    const throwIfAborted = () => {
      if (aborted()) throw this.signal.reason;
    };
    Object.defineProperty(this.signal, "aborted", { get: aborted });
    Object.defineProperty(this.signal, "throwIfAborted", { value: throwIfAborted });
    this.#tick();
  }

  // This never waits for a renewal, because that may hang.
  #tick() {
    this.#cancelTick?.();
    if (this.signal.aborted) return;
    // More pauses may follow, and a renewal needs a few turns of the event loop. So begin earlier.
    this.#pausedMs += pauseSince(this.#tickAt);
    if (!this.#renewing && this.#untilRenewal() <= 3 * this.#pausedMs) this.#renewInBackground();
    const untilRenewal = this.#renewing ? Infinity : this.#untilRenewal();
    const next = Math.min(CLOCK_CHECK_MS, untilRenewal, this.remainingMs - this.#graceMs);
    this.#tickAt = performance.now() + next;
    const readFirst = this.#renewing; // a renewal that is due must not wait for another step
    this.#cancelTick = startTimer(() => this.#tick(), Math.max(0, next), { readFirst });
  }

  async #renewInBackground() {
    this.#renewing = true;
    this.#pausedMs = 0;
    try {
      await this.#renew(this.signal);
    } catch (error) {
      if (endsLease(error)) this.#endByRefusal(error); // otherwise the time is up
    }
    this.#renewing = false;
    this.#tick();
  }

  // A renewal has no request ID, so its answer can't be the replay of an earlier one.
  async #renew(signal) {
    const { leaseId, ttlMs } = this.#lease;
    const request = { ...post(pathOf("renew", this.resource), { leaseId }), signal };
    const isFinal = (error) => {
      this.#renewalError = error;
      return endsLease(error);
    };
    const pacing = { traffic: URGENT, pace: urgentPace(ttlMs), owner: signal };
    const answer = await this.#nodes.hedge(request, { ...pacing, isFinal, harmless: true });
    if (!this.signal.aborted) this.#countFrom(answer);
  }

  #countFrom(answer) {
    this.#sent = answer.sent;
    this.#lastsMs = jsonOf(answer).remainingMs;
    this.#renewalError = undefined;
  }

  #untilRenewal() {
    const { ttlMs } = this.#lease;
    // A long grace must leave time for an election.
    const latestMs = ttlMs < MIN_SURVIVING_TTL_MS ? ttlMs : ttlMs - this.#graceMs - ELECTION_MS;
    return this.remainingMs - (ttlMs - Math.min(ttlMs / 3, Math.max(ttlMs / 6, latestMs)));
  }

  #endIfExpired() {
    if (this.remainingMs > this.#graceMs || this.#hasEnded) return;
    const why = this.#renewing
      ? "no renewal was confirmed in time"
      : "the event loop was blocked, the process was paused, or the clock was set forward";
    this.#end(this.#lostError(why, this.#renewalError));
  }

  #endByRefusal(refusal) {
    this.#lastsMs = 0;
    this.#end(this.#lostError(`the store responded with ${refusal.code}`, refusal));
  }

  // Deno's abort first asks the signal whether it is aborted, which must not end the lock again.
  /** @param {unknown} reason */
  #end(reason) {
    this.#hasEnded = true;
    this.#ended.abort(reason);
  }

  #lostError(why, cause) {
    const { resource, token } = this;
    const detail = `The lock "${resource}" with token ${token} is lost: ${why}.\n` +
      "Stop the work. Somebody else may have the lock now.";
    return errorOf({ code: "lock_lost", title: "Lock lost", detail, resource, token }, { cause });
  }
}

export function cleanupSignal() {
  const limit = new AbortController();
  const expire = () => limit.abort(new DOMException("The cleanup timed out.", "TimeoutError"));
  new Deadline(CLEANUP_MS).onExpiry(expire, { unref: true });
  return limit.signal;
}

function endsLease(error) {
  return ["not_holder", "unauthenticated", "forbidden"].includes(error?.code);
}
