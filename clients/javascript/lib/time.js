// Clocks, pauses and signals.

export const TIMED_OUT = "timed out"; // the message of an error

// Uses the clock that has advanced more. The monotonic one stops while the machine is suspended,
// and the wall clock can be set back.
export class Stopwatch {
  #monotonic = performance.now();
  #wall = Date.now();

  get elapsedMs() {
    return Math.max(performance.now() - this.#monotonic, Date.now() - this.#wall);
  }
}

const MAX_TIMER_MS = 2 ** 31 - 1;
const MIN_PAUSE_MS = 100; // a timer that is later than this shows a pause of the program

/**
 * Returns how long the program was paused, if it should have run at a time. In a hidden tab only
 * the timers are late.
 * @param {number} dueAt
 */
export function pauseSince(dueAt) {
  const lateMs = performance.now() - dueAt;
  return lateMs > MIN_PAUSE_MS && !globalThis.document?.hidden ? lateMs : 0;
}

/**
 * Like setTimeout, but returns a function that cancels. After a pause, the responses that have
 * arrived are read first. Node.js reads none while timers are due, and with a program that computes
 * between its own timers, ours would always be due again.
 * @param {() => unknown} listener @param {number} ms
 */
export function startTimer(listener, ms, { unref = false, readFirst = true } = {}) {
  const { setImmediate, clearImmediate } = /** @type {any} */ (globalThis);
  const dueAt = performance.now() + ms;
  let immediate;
  const timer = /** @type {any} */ (setTimeout(() => {
    if (readFirst && setImmediate && pauseSince(dueAt) > 0) immediate = setImmediate(listener);
    else listener();
  }, ms));
  if (unref) timer.unref?.();
  return () => (immediate ? clearImmediate(immediate) : clearTimeout(timer));
}

// The end of the time that nodes get. The program's own pauses postpone it, because a response may
// be waiting unread. Never count a lease with it, because the store's time doesn't stop.
export class Deadline {
  #at;
  #outer;

  /** @param {number} ms @param {Deadline} [outer] is postponed along with this one */
  constructor(ms, outer) {
    this.#at = performance.now() + ms;
    this.#outer = outer;
  }

  valueOf() {
    return this.#at;
  }

  /** @param {number} ms */
  postpone(ms) {
    this.#at += ms;
    this.#outer?.postpone(ms);
  }

  /**
   * Waits in slices, because a pause could hide in one long wait. Returns a function that cancels.
   * @param {() => unknown} listener
   */
  onExpiry(listener, { unref = false } = {}) {
    const sliceMs = Math.max(until(this) / 10, 50);
    let cancel, dueAt;
    const stop = () => {
      cancel();
      this.postpone(pauseSince(dueAt));
      dueAt = Infinity;
    };
    const start = () => {
      const ms = Math.min(until(this), sliceMs);
      dueAt = performance.now() + ms;
      cancel = startTimer(() => {
        stop();
        if (ms < sliceMs) listener();
        else start();
      }, ms, { unref });
    };
    start();
    return stop;
  }
}

// Node.js warns of a leak if a signal has more than ten listeners, so all of ours share one.
const abortListeners = new WeakMap();

// Calls `listener` when `signal` aborts, or now if it has. Returns a function that stops listening.
export function onAbort(signal, listener) {
  if (!signal) return () => {};
  if (signal.aborted) {
    listener();
    return () => {};
  }
  if (!abortListeners.has(signal)) {
    const all = new Set();
    abortListeners.set(signal, { all, notify: () => all.forEach((each) => each()) });
  }
  const { all, notify } = abortListeners.get(signal);
  all.add(listener);
  signal.addEventListener("abort", notify);
  return () => {
    all.delete(listener);
    if (all.size === 0) signal.removeEventListener("abort", notify);
  };
}

// Returns a controller that aborts after `ms`, or with `signal`. Abort it when you are done.
export function within(ms, signal) {
  const limit = new AbortController();
  const cancel = new Deadline(ms).onExpiry(() => limit.abort());
  const unlisten = onAbort(signal, () => limit.abort(signal.reason));
  onAbort(limit.signal, () => {
    cancel();
    unlisten();
  });
  return limit;
}

export function until(time) {
  return Math.max(0, time - performance.now());
}

export function backoff(failures, mostMs = 2000) {
  return Math.min(100 * 1.6 ** failures, mostMs) * (0.5 + Math.random());
}

// Ends early if `signal` aborts.
export function sleep(ms, signal) {
  return sleepUnless(ms, [signal]);
}

/**
 * Ends early if any of the signals aborts.
 * @param {number} ms may be infinite @param {(AbortSignal | undefined)[]} signals
 */
export async function sleepUnless(ms, signals) {
  const stops = [];
  await new Promise((resolve) => {
    stops.push(startTimer(() => resolve(undefined), Math.min(ms, MAX_TIMER_MS)));
    for (const signal of signals) stops.push(onAbort(signal, () => resolve(undefined)));
  });
  for (const stop of stops) stop();
}
