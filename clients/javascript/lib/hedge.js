// Requests that must get through soon, and may arrive twice. client/hedge.go has the same rules.

import { sleep, sleepUnless, until } from "./time.js";
import { QUICK_COPIES, QUICK_COPY_MS } from "./traffic.js";

// Sends copies of a request while its first attempt stays under way, because that may only be slow:
//
// 1. After each widenMs of the pace, one more node gets a copy.
// 2. A node whose copy has failed gets the next one after a short pause.
// 3. A node that stays silent for slowMs gets another one, over a new connection. Patient
//    traffic does that only if there is no other endpoint.
// 4. At a lossy endpoint, the first urgent copies follow each other quickly.
//
// The pacer may hold back each of these. After all copies have failed, it waits for `pause`.
// Returns the first answer. Throws an error for which isFinal is true, or the reason of the signal.
export async function hedge(endpoints, pacer, attempt, options) {
  const { pace, signal, pause = (ms) => sleep(ms, signal) } = options;
  for (let failures = 0; ; failures++) {
    const answer = await raceCopies(endpoints, pacer, attempt, options);
    if (answer) return answer;
    await pause(hedgePauseMs(pace, failures), signal);
  }
}

// Returns nothing when all copies have failed.
async function raceCopies(endpoints, pacer, attempt, { traffic, pace, isFinal, signal }) {
  const due = new Map(); // when the nodes that have had a copy get the next one
  const ended = [];
  const race = {};
  let [underWay, failures, widenAt, wake] = [0, 0, 0, new AbortController()];
  let tries = 0;
  let lookUpAt = Infinity;
  const dueAt = (endpoint) =>
    Math.max(due.get(endpoint) ?? widenAt, pacer.readyAt(endpoint, traffic));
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
      due.set(endpoint, performance.now() + hedgePauseMs(pace, failures++));
    }
    if (until(lookUpAt) === 0) { // the silent node may be one of several with the same name
      lookUpAt = Infinity;
      endpoints.lookUp([...due.keys()][0]).then(() => wake.abort());
    }
    const { endpoint, at } = endpoints.untried(new Set())
      .map((each) => ({ endpoint: each, at: dueAt(each) }))
      .reduce((a, b) => (b.at < a.at ? b : a));
    if (until(at) > 0) {
      wake = new AbortController();
      await sleepUnless(until(Math.min(at, lookUpAt)), [signal, wake.signal, pacer.changed]);
      continue;
    }
    const now = performance.now();
    if (due.size === 0) {
      endpoints.current = endpoint; // the pacer may have ruled out the current one
      lookUpAt = now + pace.widenMs;
    }
    if (!due.has(endpoint)) widenAt = now + pace.widenMs;
    tries++;
    const isQuick = tries <= QUICK_COPIES && !traffic.patient && pacer.isLossy(endpoint);
    const slowAt = now + (isQuick ? Math.min(pace.slowMs, QUICK_COPY_MS) : pace.slowMs);
    due.set(endpoint, traffic.patient && endpoints.several ? Infinity : slowAt);
    underWay++;
    const ticket = { race, slowAt };
    pacer.beginCopy(endpoint, traffic, ticket);
    // A copy that has lost the race continues, and so finds out whether its node is faulty.
    attempt(endpoint, ticket)
      .then((answer) => end({ endpoint, answer }), (error) => end({ endpoint, error }));
  }
}

function hedgePauseMs({ ttlMs }, failures) {
  const usualMs = Math.min(Math.min(ttlMs / 50, 100) * 1.6 ** failures, ttlMs / 20, 1000);
  return usualMs * (0.5 + Math.random());
}
