// Requests that must get through soon, and may arrive twice. client/hedge.go has the same rules.

import { onAbort, sleep, until } from "./time.js";

// Sends copies of a request while its first attempt stays under way, because that may only be slow:
//
// 1. After each twentieth of ttlMs, one more node gets a copy.
// 2. A node whose copy has failed gets the next one after a short pause.
// 3. A node that stays silent for a sixth of ttlMs gets another one, over a new connection.
//
// Returns the first answer. Throws an error for which isFinal is true, or the reason of the signal.
export async function hedge(endpoints, attempt, { ttlMs, isFinal, signal }) {
  for (let failures = 0; ; failures++) {
    const answer = await raceCopies(endpoints, attempt, { ttlMs, isFinal, signal });
    if (answer) return answer;
    await sleep(hedgePauseMs(ttlMs, failures), signal);
  }
}

// Returns nothing when all copies have failed.
async function raceCopies(endpoints, attempt, { ttlMs, isFinal, signal }) {
  const due = new Map(); // when the nodes that have had a copy get the next one
  const ended = [];
  let [underWay, failures, widenAt, wake] = [0, 0, 0, new AbortController()];
  const hedgeAfterMs = Math.min(Math.max(ttlMs / 20, 100), 1000);
  let lookUpAt = performance.now() + hedgeAfterMs;
  const dueAt = (endpoint) => due.get(endpoint) ?? widenAt;
  const end = (result) => {
    ended.push(result);
    wake.abort();
  };
  for (;;) {
    signal.throwIfAborted();
    for (const { endpoint, answer, error } of ended.splice(0)) {
      if (answer) {
        if (due.size > 1) endpoints.current = endpoint; // later calls avoid the silent ones
        return answer;
      }
      if (isFinal(error)) throw error;
      if (--underWay === 0) return undefined;
      due.set(endpoint, performance.now() + hedgePauseMs(ttlMs, failures++));
    }
    if (due.size > 0 && until(lookUpAt) === 0) { // the silent node may be one of several with the same name
      lookUpAt = Infinity;
      endpoints.lookUp([...due.keys()][0]).then(() => wake.abort());
    }
    const endpoint = endpoints.untried(new Set()).reduce((a, b) => (dueAt(b) < dueAt(a) ? b : a));
    if (until(dueAt(endpoint)) > 0) {
      const waiting = (wake = new AbortController());
      const unlisten = onAbort(signal, () => waiting.abort());
      await sleep(until(Math.min(dueAt(endpoint), lookUpAt)), waiting.signal);
      unlisten();
      continue;
    }
    if (!due.has(endpoint)) widenAt = performance.now() + hedgeAfterMs;
    due.set(endpoint, performance.now() + Math.max(ttlMs / 6, 250));
    underWay++;
    // A copy that has lost the race continues, and so finds out whether its node is faulty.
    attempt(endpoint)
      .then((answer) => end({ endpoint, answer }), (error) => end({ endpoint, error }));
  }
}

function hedgePauseMs(ttlMs, failures) {
  const usualMs = Math.min(Math.min(ttlMs / 50, 100) * 1.6 ** failures, ttlMs / 20, 1000);
  return usualMs * (0.5 + Math.random());
}
