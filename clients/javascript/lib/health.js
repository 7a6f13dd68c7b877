// The rules of the health check. This file reads no clock and calls nothing. All clients have these
// rules, see client/DESIGN.md.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one

// Comes before the first check of new values. A reload often returns before the program uses them.
export const HEALTH_DELAY_MS = 1000;
const HEALTH_INTERVAL_MS = 5000;
const HEALTH_TIMEOUT_MS = 3000;

const FAILURES_TO_SICKEN = 3;
const PASSES_TO_HEAL = 2;
const FAILURES_TO_WARN = 3; // in total, with the same values
// A sickness gets another cause after so many equal failures in a row.
const FAILURES_TO_CHANGE_CAUSE = 3;
const MAX_CAUSE_CHANGES = 2; // with the same values

/**
 * @typedef {"changing" | "unproven" | "well" | "sick"} HealthPhase What the checks have shown about
 * the values that a program has. It is changing while it starts or takes new ones, and then
 * unproven until a check passes.
 *
 * @typedef {"none" | "current" | "stale"} HealthCall The state of the program's function. A stale
 * call still runs, but too long or for earlier values.
 */

// Call advance after each other method, and at the time in wakeAt.
export class HealthState {
  /** @type {HealthPhase} */
  phase = "changing";
  /** @type {HealthCall} */
  call = "none";
  failure = ""; // of the last check. While the program is sick, only noteCause changes it
  warning = ""; // a failure that rollouts see although the program is not sick
  causeChanges = 0; // with these values
  #failures = 0; // while it was well with these values
  #latest = ""; // the result of the last check, in any phase
  #repeats = 0; // how many checks in a row had it
  #withinMs; // how long the phase unproven may last
  #streak = 0; // results in a row that speak against the phase
  #isStopped = false; // a shutdown has begun, so no further check counts
  #dueAt = 0; // of the next check
  #timeoutAt = Infinity; // of the open check, if there is one
  #deadline = 0; // of the phase unproven

  /** @param {number} withinMs */
  constructor(withinMs) {
    this.#withinMs = withinMs;
  }

  // Notes that the program is about to use other values.
  change() {
    this.#enter("changing");
    this.#failures = 0;
    this.#repeats = 0;
    this.causeChanges = 0;
    this.#closeCheck();
  }

  /** Notes that the program works with its values, as far as it knows. @param {number} now */
  accept(now) {
    if (this.phase !== "changing") return;
    this.#enter("unproven");
    this.#dueAt = now + HEALTH_DELAY_MS;
    this.#deadline = now + this.#withinMs;
    this.failure = noResultWithin(this.#withinMs);
  }

  // The failures since the first pass, if they are too few for a warning.
  get unreportedFailures() {
    return this.phase === "well" && this.#failures < FAILURES_TO_WARN ? this.#failures : 0;
  }

  // Ends the checks for good.
  stop() {
    this.#isStopped = true;
    this.#closeCheck();
  }

  /** Takes the result of the program's function. @param {string} failure empty for a pass */
  returned(failure) {
    const counts = this.call === "current";
    this.call = "none";
    if (counts) this.#count(failure);
  }

  /** Notes that the event loop was blocked, so that no check could finish. @param {number} ms */
  postpone(ms) {
    this.#deadline += ms;
    this.#timeoutAt += ms;
    if (this.#isOpen) this.#dueAt = Math.max(this.#dueAt, this.#timeoutAt);
  }

  /**
   * Handles what is due, and reports whether the program's function must be called now.
   * @param {number} now
   */
  advance(now) {
    if (!this.#isChecking) return false;
    if (now >= this.#timeoutAt) this.#count(noResultWithin(HEALTH_TIMEOUT_MS));
    if (this.phase === "unproven" && now >= this.#deadline) this.#enter("sick");
    if (now >= this.#dueAt) {
      this.#dueAt = now + HEALTH_INTERVAL_MS;
      this.#timeoutAt = now + HEALTH_TIMEOUT_MS;
    }
    // A check waits for a stale call. If that hangs, one check after another times out.
    if (!this.#isOpen || this.call !== "none") return false;
    this.call = "current";
    return true;
  }

  // When advance has work, or Infinity.
  get wakeAt() {
    if (!this.#isChecking) return Infinity;
    const next = this.#isOpen ? this.#timeoutAt : this.#dueAt;
    return this.phase === "unproven" ? Math.min(next, this.#deadline) : next;
  }

  // Whether a time limit runs that postpone would move.
  get hasTimeLimit() {
    return this.#isOpen || this.phase === "unproven";
  }

  /** Ends the open check with a result. @param {string} failure */
  #count(failure) {
    this.#closeCheck();
    const passed = failure === "";
    if (this.phase !== "sick") this.failure = failure;
    this.#noteCause(failure);
    if (!passed) this.#noteFailure(failure);
    if (this.phase === "unproven" && passed) this.#enter("well");
    else if (this.phase === "well" && !passed) this.#extendStreak(FAILURES_TO_SICKEN, "sick");
    else if (this.phase === "sick" && passed) this.#extendStreak(PASSES_TO_HEAL, "well");
    else this.#streak = 0;
  }

  /**
   * Replaces the cause of a sickness if the checks keep failing in another way.
   * @param {string} result
   */
  #noteCause(result) {
    this.#repeats = result === this.#latest ? this.#repeats + 1 : 1;
    this.#latest = result;
    const isOtherCause = this.phase === "sick" && result !== "" && result !== this.failure;
    const mayChange = this.causeChanges < MAX_CAUSE_CHANGES;
    if (isOtherCause && mayChange && this.#repeats >= FAILURES_TO_CHANGE_CAUSE) {
      this.failure = result;
      this.causeChanges++;
    }
  }

  /** Warns at most once before the first pass, and once after it. @param {string} failure */
  #noteFailure(failure) {
    if (this.phase === "unproven") this.warning ||= failure;
    if (this.phase !== "well") return;
    this.#failures++;
    if (this.#failures === FAILURES_TO_WARN) this.warning = failure;
  }

  /** @param {number} enough @param {HealthPhase} next */
  #extendStreak(enough, next) {
    this.#streak++;
    if (this.#streak === enough) this.#enter(next);
  }

  /** @param {HealthPhase} phase */
  #enter(phase) {
    this.phase = phase;
    this.warning = "";
    this.#streak = 0;
  }

  #closeCheck() {
    this.#timeoutAt = Infinity;
    if (this.call === "current") this.call = "stale";
  }

  get #isChecking() {
    return !this.#isStopped && this.phase !== "changing";
  }

  get #isOpen() {
    return this.#timeoutAt !== Infinity;
  }
}

/** @param {number} ms */
function noResultWithin(ms) {
  return `no result within ${ms / 1000}s`;
}
