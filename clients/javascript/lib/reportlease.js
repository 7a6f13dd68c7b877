// The lease of a report. It is renewed beside the updates of its key, so none of them delays that.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { encode, jsonOf, pathOf, post, randomId } from "./encoding.js";
import { onAbort, sleep, startTimer, until } from "./time.js";
import { LINGER_MS, PATIENT, REPORT_LATE_MS, REPORT_PACE, REPORT_PASSES_MS } from "./traffic.js";

const UPDATE_TIMEOUT_MS = 10_000; // then an update may be lost, and a new lease replaces it
const OVERTAKE_MS = 500; // the same for one that holds up a pressing report
const EARLY_RENEWAL_MS = 3000; // the program waits no longer for its report

/**
 * @typedef {object} StatusReport
 * @property {string} text
 * @property {boolean} pressing a rollout must get it even if the consumer crashes next
 * @property {boolean} renews the program may block the event loop next, and needs the whole TTL
 *
 * @typedef {(request: object, end: AbortController, job: "put" | "renewal", options: object)
 *   => Promise<any>} SendForReport Returns nothing when its time is over.
 */

export class ReportLease {
  #key;
  #send;
  #grant;
  #confirmed; // the answer to the put, or to the last renewal
  #stopped = new AbortController();
  #overtaken = new AbortController(); // the update that is under way
  isLost = false; // the store has said that it is over

  /**
   * @param {string} key @param {any} granted @param {SendForReport} send
   * @param {(answer: any) => void} onRenewal
   */
  constructor(key, granted, send, onRenewal) {
    this.#key = key;
    this.#send = send;
    this.#grant = jsonOf(granted);
    this.#confirmed = granted;
    this.#keepRenewing(onRenewal);
  }

  // Aborts when the renewals have ended.
  get stopped() {
    return this.#stopped.signal;
  }

  // When another node gets a copy of the next renewal.
  get lateAt() {
    return performance.now() + REPORT_LATE_MS - this.#confirmed.sent.elapsedMs;
  }

  stop() {
    this.#stopped.abort();
  }

  // Says that a pressing report waits for the update that is under way.
  overtake() {
    this.#overtaken.abort();
  }

  /**
   * Reports whether it has stored a value. If not, a new lease must follow. That fences a late copy
   * only if it changes the stored value, because the key otherwise keeps its token.
   * @param {StatusReport} report @param {import("./hedge.js").Stay} stay
   */
  async update({ text, pressing, renews }, stay) {
    if (until(this.lateAt) === 0) return false;
    // Without If-Match, an expired token would create a lasting key below cluster level 3.
    const headers =
      { "Fence-Token": this.#grant.token, "If-Match": "*", "Content-Type": "application/json" };
    const put = { method: "PUT", path: pathOf("kv", this.#key), headers, body: encode(text) };
    const end = new AbortController();
    const stops = [onAbort(this.stopped, () => end.abort())];
    const overtakeAt = performance.now() + OVERTAKE_MS;
    this.#overtaken = new AbortController();
    const giveWay = () => stops.push(startTimer(() => end.abort(), until(overtakeAt)));
    if (!pressing) stops.push(onAbort(this.#overtaken.signal, giveWay));
    const pace = { ...REPORT_PACE, attemptMs: LINGER_MS }; // a timeout would move the consumer
    const options = { stay, pace, limitMs: UPDATE_TIMEOUT_MS, warns: pressing };
    try {
      const request = { ...put, requestId: randomId() };
      const updated = this.#send(request, end, "put", options);
      const renewed = renews && this.#renewEarly(end, stay);
      if (!(await updated)) return false;
      await renewed;
      return true;
    } catch {
      return false;
    } finally {
      for (const stop of stops) stop();
      if (renews) end.abort();
    }
  }

  /**
   * The regular renewals keep their times, and notice whatever makes this one fail.
   * @param {AbortController} end @param {import("./hedge.js").Stay} stay
   */
  async #renewEarly(end, stay) {
    const options = { stay, limitMs: EARLY_RENEWAL_MS, warns: false };
    await this.#send(this.#renewal(), end, "renewal", options).catch(() => {});
  }

  /** @param {(answer: any) => void} onRenewal */
  async #keepRenewing(onRenewal) {
    try {
      for (let answer; (answer = await this.#renewWhenDue()) && !this.stopped.aborted; ) {
        this.#confirmed = answer;
        onRenewal(answer);
      }
    } catch (/** @type {any} */ error) {
      this.isLost = error.code === "not_holder";
    }
    this.stop();
  }

  // Returns nothing once the lease has expired, or after stop.
  async #renewWhenDue() {
    const { sent } = this.#confirmed;
    await sleep(Math.max(0, REPORT_PACE.ttlMs / 3 - sent.elapsedMs), this.stopped);
    const limitMs = jsonOf(this.#confirmed).remainingMs - sent.elapsedMs;
    if (this.stopped.aborted || limitMs <= 0) return undefined;
    const passes = REPORT_PASSES_MS.map((ms) => performance.now() + ms - sent.elapsedMs);
    const stay = { until: () => this.lateAt, busyUntil: Infinity, canWait: () => false };
    const options = { stay, limitMs, traffic: { ...PATIENT, passes } };
    return this.#send(this.#renewal(), this.#stopped, "renewal", options);
  }

  #renewal() {
    return post(pathOf("renew", this.#key), { leaseId: this.#grant.leaseId });
  }
}
