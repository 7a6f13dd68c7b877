// Requests that must get through soon, and may arrive twice. client/hedge.go has the same rules.

import { hintsOf } from "./errors.js";
import { sleep, sleepUnless, until } from "./time.js";
import { QUICK_COPIES, QUICK_COPY_MS } from "./traffic.js";

/**
 * @typedef {object} Stay Keeps a report at a node that is only busy.
 * @property {() => number} until returns when the report's renewal is late
 * @property {number} busyUntil ends it for a request that is turned away, whatever the renewals do
 * @property {() => boolean} canWait reports whether nothing is pressing
 */

// Sends copies of a request while its first attempt stays under way, because that may only be slow:
//
// 1. After each widenMs of the pace, one more node gets a copy.
// 2. A node whose copy has failed gets the next one after a short pause.
// 3. A node that stays silent for slowMs gets another one, over a new connection. Patient
//    traffic does that only if there is no other endpoint.
// 4. At a lossy endpoint, the first urgent copies follow each other quickly.
// 5. During its stay, a report waits at the current node, if it can or if the node has said that it
//    is busy. It then has only one attempt at a time.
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

/**
 * Reports whether an error means that a report waits at its node.
 * @param {any} endpoints @param {object} endpoint @param {any} error @param {Stay} [stay]
 */
export function waitsOut(endpoints, endpoint, { status, code }, stay) {
  const isBusy = status === 429 || code === "overloaded";
  return isBusy && until(stay?.busyUntil ?? 0) > 0 && staysAt(endpoints, endpoint, stay);
}

/** @param {any} endpoints @param {object} endpoint @param {Stay} [stay] */
function staysAt(endpoints, endpoint, stay) {
  return endpoint === endpoints.current && until(stay?.until() ?? 0) > 0;
}

// Returns nothing when all copies have failed.
async function raceCopies(endpoints, pacer, attempt, { traffic, pace, stay, isFinal, signal }) {
  const due = new Map(); // when the nodes that have had a copy get the next one
  const newest = new Map(); // the ticket of each node's last copy
  const ended = [];
  const race = {};
  let [underWay, failures, widenAt, wake] = [0, 0, 0, new AbortController()];
  let tries = 0;
  let lookUpAt = Infinity;
  let first; // the node at which the race has begun
  let wasTurnedAway = false; // by a busy node
  let awaitsRetry; // that node, until its next attempt
  const heldUntil = () => {
    if (!staysAt(endpoints, first, stay)) return 0;
    if (!wasTurnedAway) return stay.canWait() ? stay.until() : 0;
    return until(stay.busyUntil) > 0 ? Math.min(stay.until(), stay.busyUntil) : 0;
  };
  const readyAt = (endpoint) =>
    pacer.readyAt(endpoint, traffic, staysAt(endpoints, endpoint, stay));
  const dueAt = (endpoint, heldAt) => Math.max(
    due.get(endpoint) ?? widenAt, readyAt(endpoint), endpoint === awaitsRetry ? 0 : heldAt);
  const end = (result) => {
    ended.push(result);
    wake.abort();
  };
  for (;;) {
    signal.throwIfAborted();
    for (const { endpoint, ticket, answer, error } of ended.splice(0)) {
      if (answer) {
        // Later calls avoid silent nodes. One that a report has skipped may have responded since.
        const { current } = endpoints;
        const overtook = stay ? due.has(current) || readyAt(current) > 0 : due.size > 1;
        if (overtook) endpoints.current = endpoint;
        return answer;
      }
      if (isFinal(error)) throw error;
      underWay--;
      let retryAt = performance.now() + hedgePauseMs(pace, failures++);
      if (waitsOut(endpoints, endpoint, error, stay)) {
        wasTurnedAway = true;
        awaitsRetry = endpoint;
        retryAt = Math.min(retryAt + hintsOf(error).retryAfterMs, stay.until(), stay.busyUntil);
      } else if (underWay === 0) {
        return undefined;
      } else if (!error.status && newest.get(endpoint) !== ticket) {
        // The timeouts of old copies must not keep putting the next one off.
        retryAt = Math.min(retryAt, due.get(endpoint));
      }
      due.set(endpoint, retryAt);
    }
    if (until(lookUpAt) === 0) { // the silent node may be one of several with the same name
      lookUpAt = Infinity;
      endpoints.lookUp(first).then(() => wake.abort());
    }
    const heldAt = heldUntil();
    const { endpoint, at } = endpoints.untried(new Set())
      .map((each) => ({ endpoint: each, at: dueAt(each, heldAt) }))
      .reduce((a, b) => (b.at < a.at ? b : a));
    if (until(at) > 0) {
      wake = new AbortController();
      await sleepUnless(until(Math.min(at, lookUpAt)), [signal, wake.signal, pacer.changed]);
      continue;
    }
    const now = performance.now();
    if (due.size === 0) {
      first = endpoint;
      if (!stay) endpoints.current = endpoint; // the pacer may have ruled out the current one
      lookUpAt = now + pace.widenMs;
    }
    if (!due.has(endpoint)) widenAt = now + pace.widenMs;
    if (endpoint === awaitsRetry) awaitsRetry = undefined;
    tries++;
    const isQuick = tries <= QUICK_COPIES && !traffic.patient && pacer.isLossy(endpoint);
    const slowAt = now + (isQuick ? Math.min(pace.slowMs, QUICK_COPY_MS) : pace.slowMs);
    due.set(endpoint, traffic.patient && endpoints.several ? Infinity : slowAt);
    underWay++;
    const ticket = { race, slowAt: Math.max(slowAt, heldUntil()) };
    newest.set(endpoint, ticket);
    pacer.beginCopy(endpoint, traffic, ticket);
    // A copy that has lost the race continues, and so finds out whether its node is faulty.
    attempt(endpoint, ticket)
      .then((answer) => end({ endpoint, answer }), (error) => end({ endpoint, ticket, error }));
  }
}

function hedgePauseMs({ ttlMs }, failures) {
  const usualMs = Math.min(Math.min(ttlMs / 50, 100) * 1.6 ** failures, ttlMs / 20, 1000);
  return usualMs * (0.5 + Math.random());
}
