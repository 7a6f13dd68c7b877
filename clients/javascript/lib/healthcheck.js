// Runs the health check of a consumer. health.js has its rules.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { invalid } from "./errors.js";
import { HEALTH_DELAY_MS, HealthState } from "./health.js";
import { runOutsideRequests } from "./scope.js";
import { onSigterm } from "./sigterm.js";
import { pauseSince, startTimer, until } from "./time.js";

const DEFAULT_HEALTHY_WITHIN_MS = 60_000;
const HEALTH_SLICE_MS = 100; // a blocked event loop could hide in one long wait

/** @typedef {{health: (signal: AbortSignal) => unknown, withinMs: number}} HealthOptions */

/**
 * Checks the options of a config or a follower. Returns nothing if they ask for no check.
 * @param {any} health @param {unknown} withinMs @returns {HealthOptions | undefined}
 */
export function healthOptionsOf(health, withinMs = DEFAULT_HEALTHY_WITHIN_MS) {
  if (typeof withinMs !== "number" || !(withinMs >= 0)) {
    throw invalid("healthyWithinMs is no time.\nPass milliseconds, such as 120_000.");
  }
  if (health === undefined) return undefined;
  if (typeof health !== "function") throw invalid("health is no function.\nPass one.");
  if (withinMs > 0 && withinMs <= HEALTH_DELAY_MS) {
    console.warn(`fencekv: healthyWithinMs is ${withinMs}, and the first check comes after a ` +
      "second. So rollouts will undo every change. Pass milliseconds, such as 120_000.");
  }
  return { health, withinMs: withinMs || DEFAULT_HEALTHY_WITHIN_MS };
}

export class HealthCheck {
  #health;
  #state;
  #onNews;
  #forgetSigterm;
  /** @type {AbortController | undefined} of the call whose result will count */
  #call;
  #cancelTimer = () => {};
  #timerAt = Infinity;

  /**
   * @param {HealthOptions} options
   * @param {() => void} onNews is called when an event has changed phase, warning or cause
   */
  constructor({ health, withinMs }, onNews) {
    this.#health = health;
    this.#state = new HealthState(withinMs);
    this.#onNews = onNews;
    this.#forgetSigterm = onSigterm(() => this.stop());
  }

  get failure() {
    return this.#state.failure;
  }

  get unreportedFailures() {
    return this.#state.unreportedFailures;
  }

  get warning() {
    return this.#state.warning;
  }

  /**
   * Returns the state to report for the one that the program says. A refusal of values wins.
   * @param {string} said
   */
  combine(said) {
    const { phase } = this.#state;
    if (said !== "healthy" || phase === "well") return { state: said, isSick: false };
    return { state: phase === "sick" ? "refused" : "trying", isSick: phase === "sick" };
  }

  /** Takes the state that the program says. @param {string} said */
  note(said) {
    if (said === "trying") this.#handle(() => this.#state.change());
    if (said === "healthy" && this.#state.phase === "changing") {
      this.#handle(() => this.#state.accept(performance.now()));
    }
  }

  stop() {
    this.#forgetSigterm();
    this.#handle(() => this.#state.stop());
  }

  /** Handles a result or a timer, and reports what is new. @param {() => void} event */
  #handleAndReport(event) {
    const { phase, warning, causeChanges } = this.#state;
    this.#handle(event);
    const hasNewText = this.#state.warning !== warning || this.#state.causeChanges !== causeChanges;
    if (this.#state.phase !== phase || hasNewText) this.#onNews();
  }

  /** Applies an event, sets the timer, and aborts and begins calls. @param {() => void} event */
  #handle(event) {
    this.#state.postpone(pauseSince(this.#timerAt));
    event();
    const begins = this.#state.advance(performance.now());
    this.#setTimer();
    // The program's code comes last, because it may block or close the consumer.
    if (begins || this.#state.call !== "current") this.#call?.abort();
    if (begins) this.#run();
  }

  #setTimer() {
    const { wakeAt, hasTimeLimit } = this.#state;
    this.#cancelTimer();
    this.#timerAt = Infinity;
    if (wakeAt === Infinity) return;
    const ms = hasTimeLimit ? Math.min(until(wakeAt), HEALTH_SLICE_MS) : until(wakeAt);
    this.#timerAt = performance.now() + ms;
    this.#cancelTimer = startTimer(() => this.#handleAndReport(() => {}), ms, { unref: true });
  }

  async #run() {
    const { signal } = (this.#call = new AbortController());
    const failure = await runOutsideRequests(() => callHealth(this.#health, signal));
    this.#call = undefined; // an abort could break a connection that the call has left in a pool
    this.#handleAndReport(() => this.#state.returned(failure));
  }
}

/**
 * Returns why the check has failed, or "" for a pass. It never throws, because a bad value must not
 * end every instance at once.
 * @param {HealthOptions["health"]} health @param {AbortSignal} signal @returns {Promise<string>}
 */
async function callHealth(health, signal) {
  try {
    const returned = health(signal);
    if (isUnfinished(returned)) return "it has returned work that has not ended";
    return failureIn(await returned);
  } catch (error) {
    return messageOf(error) || "no reason given";
  }
}

/**
 * Recognizes a function, a generator, and an emitter such as the request of node:http. Nothing
 * waits for those, so they say nothing about the program.
 * @param {any} result
 */
function isUnfinished(result) {
  if (typeof result?.then === "function" || statusOf(result) !== undefined) return false;
  return [result, result?.next, result?.on].some((each) => typeof each === "function");
}

/** @param {any} result @returns {string} */
function failureIn(result) {
  if (result === false) return "it has returned false";
  if (result instanceof Error) throw result;
  const status = statusOf(result);
  if (typeof result?.ok === "boolean") {
    discardBody(result);
    if (result.ok) return "";
    return status === undefined ? "its result is not ok" : `status ${status}`;
  }
  if (status === undefined) return "";
  const isOfSpawnSync = "pid" in result && "signal" in result;
  if (isOfSpawnSync) return status === 0 ? "" : `exit code ${status}`;
  return status >= 400 ? `status ${status}` : "";
}

/** @param {any} response of any HTTP library @returns {number | undefined} */
function statusOf(response) {
  return [response?.statusCode, response?.status].find(Number.isInteger);
}

/** An unread body would hold its connection. @param {any} response */
async function discardBody(response) {
  try {
    await response.body.cancel();
  } catch {
    // There is none, or the program has read it.
  }
}

/** @param {any} thrown @returns {string} */
function messageOf(thrown) {
  try {
    if (typeof thrown !== "object") return String(thrown ?? "");
    // The message of fetch is always the same, and its cause says what has happened.
    const texts = [thrown, thrown.cause].map((each) => each?.message || each?.code || each?.name);
    return texts.filter(Boolean).join(": ");
  } catch {
    return ""; // it is null, or has no text
  }
}
