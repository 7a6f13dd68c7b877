// Repeats work for as long as somebody is looking.

/**
 * Runs `task` now, and `everyMs` after each run, until `signal` aborts. Runs never overlap, and
 * pause in a hidden tab. Returns a function that asks for a run at once. `everyMs` is a number,
 * or a function such as that of pacedBy.
 * @param {() => unknown} task
 * @param {{everyMs?: number | ((tookMs: number) => number), signal?: AbortSignal,
 *   onError?: (error: any) => void}} options
 */
export function poll(task, { everyMs = 1000, signal, onError = reportError }) {
  let timer;
  let running = false;
  let again = false;

  async function run() {
    clearTimeout(timer);
    again = running;
    if (running || signal?.aborted || document.hidden) return;
    running = true;
    const start = performance.now();
    let least = 0;
    try {
      await task();
    } catch (error) {
      least = 2000;
      if (!signal?.aborted) onError(error);
    }
    running = false;
    const delay = typeof everyMs === "number" ? everyMs : everyMs(performance.now() - start);
    timer = setTimeout(run, again ? 0 : Math.max(delay, least));
  }

  document.addEventListener("visibilitychange", run, { signal });
  queueMicrotask(run);
  return run;
}

/**
 * Is an interval for work that grows with the store: `factor` times as long as the last run took.
 * It stays between `leastMs` and ten times that, so that one timeout doesn't stop a page for long.
 */
export function pacedBy(leastMs, factor) {
  return (tookMs) => Math.min(Math.max(leastMs, factor * tookMs), 10 * leastMs);
}
