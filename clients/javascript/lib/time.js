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

// Calls `listener` when `signal` aborts, or now if it has. Returns a function that stops listening.
export function onAbort(signal, listener) {
  if (signal?.aborted) listener();
  else signal?.addEventListener("abort", listener);
  return () => signal?.removeEventListener("abort", listener);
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
