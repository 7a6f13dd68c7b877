// Clocks, pauses and signals.

// Uses the clock that has advanced more. The monotonic one stops while the machine is suspended,
// and the wall clock can be set back.
export class Stopwatch {
  #monotonic = performance.now();
  #wall = Date.now();

  get elapsedMs() {
    return Math.max(performance.now() - this.#monotonic, Date.now() - this.#wall);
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
  const timer = setTimeout(() => limit.abort(), ms);
  const unlisten = onAbort(signal, () => limit.abort(signal.reason));
  onAbort(limit.signal, () => {
    clearTimeout(timer);
    unlisten();
  });
  return limit;
}

export function until(time) {
  return Math.max(0, time - performance.now());
}

export function backoff(failures) {
  return Math.min(100 * 1.6 ** failures, 2000) * (0.5 + Math.random());
}

// Ends early if `signal` aborts.
export async function sleep(ms, signal) {
  let timer, unlisten = () => {};
  await new Promise((resolve) => {
    timer = setTimeout(resolve, ms);
    unlisten = onAbort(signal, resolve);
  });
  clearTimeout(timer);
  unlisten();
}
