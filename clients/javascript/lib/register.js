// A key that stays listed for as long as the program runs.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { hexOf, jsonOf, latin1, pathOf, post, randomId } from "./encoding.js";
import { errorOf, invalid } from "./errors.js";
import { ReportLease } from "./reportlease.js";
import { ENDPOINT_CODES, isPassing } from "./retries.js";
import { backoff, Deadline, onAbort, sleep, sleepUnless, Stopwatch } from "./time.js";
import { until, within } from "./time.js";
import { PATIENT, REPORT_LATE_MS, REPORT_PACE, URGENT, urgentPace } from "./traffic.js";

const HORIZON_MS = 4500; // a longer TTL doesn't slow down renewals and retries, except of a report
const STRETCHES = [1, 2, 4]; // of a turn, in horizons. The store may only be slow
const CLOSE_PATIENCE_MS = 3000; // enough for an election
const ONE_REQUEST_CODES = ["not_holder", "request_expired", "request_sealed"];
// A lock ends soon, and a secret is often replaced soon.
const REFUSAL_PAUSES_MS = { lock_held: 1000, unauthenticated: 10_000 };
// It is at most 27 s with its jitter, so that a new right takes effect within 30 s.
const MAX_REFUSAL_PAUSE_MS = 18_000;
const EVERY_VALUE_CODES = ["unauthenticated", "forbidden", "cluster_conflict"];
const MAX_PUT_PAUSE_MS = 5000; // of a report

export class Registration {
  #nodes;
  #turns;
  #put; // takes a new lease. That of a report has a StatusReport in its field report
  #traffic;
  #pace;
  #onError;
  #closed = new AbortController();
  #givenUp = new AbortController(); // some time after close
  #outdated = new AbortController(); // the value of the last put, or all after close
  #news = new AbortController(); // ends the pauses between tries
  #onPut = new AbortController(); // aborts after a put of the newest value, or after trouble
  #farewell; // the reason with which close deletes the key, if it does
  #lastPut; // of a report that must be stored before that, if there is one
  #stored; // the text of the last report that the store has confirmed
  #done;
  #token; // of the last put
  #leaseId; // of the last put, unless that lease is known to be over
  /** @type {ReportLease | undefined} */
  #reportLease;
  #sent = new Stopwatch(); // started with the last answered request
  #lastsMs = 0; // from then on
  #reported; // the code of the last trouble since a success

  constructor(nodes, turns, key, put, { ttlMs, onError, signal, isReport = false }) {
    this.key = key;
    this.#nodes = nodes;
    this.#turns = turns;
    this.#put = put;
    this.#traffic = { ...(isReport ? PATIENT : URGENT) };
    this.#pace = isReport ? REPORT_PACE : urgentPace(Math.min(ttlMs, HORIZON_MS));
    this.#onError = onError ?? (({ message }) =>
      console.warn(`fencekv: can't register "${key}" at the moment, still trying: ${message}`));
    const unlisten = onAbort(signal, () => this.close());
    this.#done = this.#run().finally(unlisten);
  }

  // These are static, so that the users of a registration don't see them.

  static replace(registration, put) {
    registration.#put = put;
    registration.#outdated.abort();
    if (put.report.pressing) registration.#reportLease?.overtake();
    registration.#endPauses();
  }

  // Waits a moment until the value that was just given is stored, unless there is trouble.
  static async awaitPut(registration) {
    registration.#hurry();
    registration.#onPut = new AbortController();
    if (!registration.#reported) await sleep(CLOSE_PATIENCE_MS, registration.#onPut.signal);
  }

  static closeWith(registration, farewell, lastPut) {
    registration.#farewell = farewell;
    registration.#lastPut = lastPut;
    return registration.close();
  }

  // After a delete, the lease ends with its TTL. A first put may have arrived without a response.
  static removeAtExit(registration, farewell, lastPut) {
    if (registration.#lacks(lastPut)) registration.#nodes.sendAtExit([lastPut]);
    const release = registration.#leaseId ? [registration.#leaseRequest("release")] : [];
    registration.#nodes.sendAtExit(farewell ? registration.#deleteRequests(farewell) : release);
  }

  get listed() {
    return !this.#closed.signal.aborted && this.#sent.elapsedMs < this.#lastsMs;
  }

  async close() {
    for (const each of [this.#closed, this.#outdated, this.#onPut]) each.abort();
    this.#endPauses();
    this.#hurry();
    const cancel = new Deadline(CLOSE_PATIENCE_MS).onExpiry(() => this.#givenUp.abort());
    await this.#done;
    cancel();
    this.#givenUp.abort(); // ends the copies that are still under way
  }

  // Lets a report skip the backoff for as long as the program waits for it.
  #hurry() {
    if (!this.#traffic.patient) return;
    this.#traffic.eagerUntil = performance.now() + CLOSE_PATIENCE_MS;
    this.#nodes.pacer.notify();
  }

  #endPauses() {
    const before = this.#news;
    this.#news = new AbortController();
    before.abort();
  }

  async #run() {
    const { signal } = this.#closed;
    for (let refusals = 0; !signal.aborted; ) {
      let pauseMs = 100;
      let pauseEnd = signal;
      try {
        // The old lease is renewed meanwhile, because the put may be slow.
        const granted = await this.#putKey().finally(() => this.#reportLease?.stop());
        if (granted) {
          refusals = 0;
          await (this.#traffic.patient ? this.#keepUpdating(granted) : this.#keepRenewing());
          continue;
        }
      } catch (/** @type {any} */ error) {
        if (!ONE_REQUEST_CODES.includes(error.code)) {
          this.#report(error);
          pauseMs = refusalPauseMs(error.code, refusals++, this.#traffic.patient);
          if (!EVERY_VALUE_CODES.includes(error.code)) pauseEnd = this.#outdated.signal;
        }
      }
      await sleep(pauseMs * (0.5 + Math.random()), pauseEnd);
    }
    this.#reportLease?.stop();
    if (!this.#leaseId) return;
    // If these fail, the key ends with its TTL.
    const sendLast = (request) => this.#send(request, this.#givenUp, "end").catch(() => {});
    if (this.#lacks(this.#lastPut)) {
      const answer = await sendLast({ ...this.#lastPut, requestId: randomId() });
      const granted = answer && jsonOf(answer);
      if (granted?.leaseId) [this.#leaseId, this.#token] = [granted.leaseId, granted.token];
    }
    for (const request of this.#deleteRequests(this.#farewell)) {
      if (await sendLast({ ...request, requestId: randomId() })) break;
    }
    await sendLast(this.#leaseRequest("release"));
  }

  // All copies are one request, so a late one doesn't bring the key back. The put continues after
  // close, because only its answer names the lease to release.
  async #putKey() {
    const put = this.#put;
    this.#outdated = new AbortController();
    const request = { ...put, requestId: randomId() };
    const canWait = () => !put.report.pressing && !this.#put.report.pressing;
    const stay = put.report && this.#stay(canWait, 0); // only an update waits if it is turned away
    const answer = await this.#send(request, this.#givenUp, "put", { stay });
    const { leaseId, token } = jsonOf(answer);
    if (!leaseId) return undefined; // the key has ended since a first copy
    [this.#leaseId, this.#token] = [leaseId, token];
    this.#confirm(answer);
    this.#stored = put.report?.text;
    if (put === this.#put) this.#onPut.abort();
    return answer;
  }

  #lacks(put) {
    return put !== undefined && put.report.text !== this.#stored;
  }

  /** Returns when a report needs a new lease, or after close. @param {object} granted */
  async #keepUpdating(granted) {
    const lease = new ReportLease(this.key, granted, this.#send.bind(this), (renewed) => {
      this.#confirm(renewed);
      this.#endPauses();
      this.#nodes.pacer.notify(); // the consumer may have moved
    });
    this.#reportLease = lease;
    const unlisten = onAbort(this.#givenUp.signal, () => lease.stop());
    while (!this.#closed.signal.aborted && !lease.stopped.aborted) {
      if (!this.#outdated.signal.aborted) {
        await sleepUnless(Infinity, [this.#outdated.signal, lease.stopped]);
        continue;
      }
      const { report } = this.#put;
      this.#outdated = new AbortController();
      const busyMs = report.pressing ? REPORT_PACE.widenMs : REPORT_LATE_MS;
      if (!(await lease.update(report, this.#stay(() => !report.pressing, busyMs)))) break;
      this.#reported = undefined;
      this.#stored = report.text;
      if (report === this.#put.report) this.#onPut.abort();
    }
    unlisten();
    if (lease.isLost) [this.#leaseId, this.#lastsMs] = [undefined, 0];
  }

  /** @param {() => boolean} canWait @param {number} busyMs @returns {import("./hedge.js").Stay} */
  #stay(canWait, busyMs) {
    const { signal } = this.#closed;
    const lateAt = () => (signal.aborted ? 0 : this.#reportLease?.lateAt ?? 0);
    return { canWait, until: lateAt, busyUntil: performance.now() + busyMs };
  }

  // Returns when the key needs a new put, or after close.
  async #keepRenewing() {
    const { signal } = this.#outdated;
    try {
      for (;;) {
        await sleep(Math.max(0, this.#pace.ttlMs / 3 - this.#sent.elapsedMs), signal);
        if (signal.aborted) return;
        const answer = await this.#send(this.#leaseRequest("renew"), this.#closed, "renewal");
        this.#confirm(answer);
      }
    } catch (/** @type {any} */ error) {
      if (error.code === "not_holder") [this.#leaseId, this.#lastsMs] = [undefined, 0];
    }
  }

  // The delete needs the token below cluster level 3. From then on, the token may be stale.
  #deleteRequests(farewell) {
    return (farewell ? [this.#token, undefined] : []).map((token) => {
      const headers = { "Fence-Token": token, "Change-Reason": farewell };
      return { method: "DELETE", path: pathOf("kv", this.key), headers };
    });
  }

  #leaseRequest(route) {
    return post(pathOf(route, this.key), { leaseId: this.#leaseId });
  }

  #confirm(answer) {
    this.#sent = answer.sent;
    this.#lastsMs = jsonOf(answer).remainingMs;
    this.#reported = undefined;
  }

  /**
   * Repeats a request. While the key is not listed, that needs a turn, except after close.
   * With limitMs it needs none, and returns nothing after that time.
   * @param {object} request @param {AbortController} end
   * @param {"put" | "renewal" | "end"} job
   * @param {{traffic?: any, pace?: any, stay?: any, limitMs?: number, warns?: boolean}} [how]
   */
  async #send(request, { signal }, job, how = {}) {
    const { traffic = this.#traffic, pace = this.#pace, stay, limitMs, warns = true } = how;
    const harmless = job !== "put";
    const detail = "The nodes are silent.\nCheck the network.";
    let last = errorOf({ code: "unreachable", title: "No response", detail });
    const isFinal = (error) => {
      last = error;
      if (!isRefusal(error)) this.#turns.record(false);
      return isRefusal(error);
    };
    let failures = 0;
    const pause = (usualMs, limit) => {
      const isSlowPut = traffic.patient && job === "put" && until(traffic.eagerUntil) === 0;
      const putMs = () => Math.min(backoff(failures++, MAX_PUT_PAUSE_MS), MAX_PUT_PAUSE_MS);
      const untilPass = Math.min(...traffic.passes.map(until));
      const ms = Math.min(isSlowPut ? putMs() : usualMs, untilPass);
      return sleepUnless(ms, [limit, this.#news.signal]);
    };
    const options = { traffic, pace, stay, owner: this.#givenUp.signal, pause, isFinal, harmless };
    const tryFor = async (ms) => {
      const limit = within(ms, signal);
      try {
        const answer = await this.#nodes.hedge({ ...request, signal: limit.signal }, options);
        this.#turns.record(true);
        return answer;
      } catch (error) {
        signal.throwIfAborted();
        this.#turns.record(!limit.signal.aborted);
        if (!limit.signal.aborted) throw error;
      } finally {
        limit.abort();
      }
    };
    const cancel = new Deadline(HORIZON_MS).onExpiry(() => {
      if (warns && !this.#reported) this.#report(last);
    });
    try {
      if (limitMs) return await tryFor(limitMs);
      let answer = this.listed && (await tryFor(this.#lastsMs - this.#sent.elapsedMs));
      for (let turn = 0; !answer; turn++) {
        answer = await this.#turns.run(this.#closed.signal, () => {
          if (turn === 0 && !harmless) this.#closed.signal.throwIfAborted(); // nothing was sent
          const horizonMs = Math.max(HORIZON_MS, this.#pace.ttlMs);
          return tryFor(STRETCHES[turn % STRETCHES.length] * horizonMs);
        });
      }
      return answer;
    } finally {
      cancel();
    }
  }

  async #report(error) {
    if (error.code === this.#reported || this.#closed.signal.aborted) return;
    this.#reported = error.code;
    this.#onPut.abort();
    try {
      await this.#onError(error);
    } catch (thrown) {
      console.error(`fencekv: onError of "${this.key}" has failed:`, thrown);
    }
  }
}

/**
 * Returns the pause after a refused put, before its jitter of up to 50 %.
 * @param {string} code @param {number} earlierRefusals @param {boolean} isReport
 */
export function refusalPauseMs(code, earlierRefusals, isReport) {
  const mostMs = REFUSAL_PAUSES_MS[code] ?? MAX_REFUSAL_PAUSE_MS;
  return isReport ? mostMs : Math.min(2000 * 1.6 ** earlierRefusals, mostMs);
}

export function isRefusal(error) {
  return !isPassing(error) && !ENDPOINT_CODES.includes(error.code);
}

// Returns the same key as every other client, so that a server keeps it in another language.
export async function registeredKey(name, bytes) {
  pathOf("acquire", name); // throws unless it is valid
  if (!name.endsWith("/")) return name;
  const text = latin1(bytes);
  if (/^(?!\.\.?$)[\w.:[\]-]{1,128}$/.test(text)) return name + text;
  const { subtle } = crypto;
  if (!subtle) throw invalid("A page without TLS can't hash the value.\nPass the whole key.");
  return name + hexOf(new Uint8Array(await subtle.digest("SHA-256", bytes), 0, 8));
}
