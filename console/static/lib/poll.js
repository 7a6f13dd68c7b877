// Repeats work for as long as somebody is looking.

/**
 * Runs `task` now, and `everyMs` after each run, until `signal` aborts. Runs never overlap, and
 * pause in a hidden tab. Returns a function that asks for a run at once.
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
    let delay = everyMs;
    try {
      await task();
    } catch (error) {
      delay = Math.max(everyMs, 2000);
      if (!signal?.aborted) onError(error);
    }
    running = false;
    timer = setTimeout(run, again ? 0 : delay);
  }

  document.addEventListener("visibilitychange", run, { signal });
  queueMicrotask(run);
  return run;
}
