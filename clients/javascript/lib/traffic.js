// The kinds of traffic, and the pace of each. client/DESIGN.md has the rules and their reasons.
// A request names its kind in the field traffic. Without one it is ordinary, and never held back.

/**
 * @typedef {object} Traffic
 * @property {boolean} patient
 * @property {number} eagerUntil until then its tries skip the backoff
 * @property {number[]} passes at each of these times, one try skips the backoff
 */

/** @type {Traffic} Following and reporting. It backs off from silent endpoints. */
export const PATIENT = { patient: true, eagerUntil: 0, passes: [] };

/** @type {Traffic} A program's first read. */
export const EAGER = { ...PATIENT, eagerUntil: Infinity };

/** @type {Traffic} Locks and registrations. They replace slow connections from a budget. */
export const URGENT = { ...EAGER, patient: false };

// The option by which followers pass their kind through the public methods.
export const TRAFFIC = Symbol("traffic");

export const SILENCE_PAUSES_MS = [1000, 2000, 4000, 5000]; // the backoff, before its jitter
export const STARVED_AFTER_MS = 15_000; // no election takes that long
export const STARVED_PAUSE_MS = 4000; // the shortest one. Its jitter adds up to a quarter
export const BUDGET_TOKENS = 4; // enough for one failover
export const TOKEN_MS = 15_000; // until the budget has one more
export const QUICK_MS = 1000; // a node that responds so soon is not overloaded
export const LINGER_MS = 20_000; // of a request or a handshake that nobody waits for

// An endpoint is lossy after a copy has quickly overtaken an earlier one there.
export const LOSSY_MS = 60_000;
export const QUICK_COPY_MS = 400; // between its copies. A response that takes so long ends that
export const QUICK_COPIES = 6; // for one request, and the tokens of the allowance

export const REPORT_TTL_MS = 15_000;
export const REPORT_LATE_MS = 6500; // after a renewal, when the next one gets its copy
export const REPORT_PASSES_MS = [7000, 13_500]; // before a report is overdue, and before it expires

/**
 * @typedef {object} Pace How a request that keeps something alive is repeated, see hedge.
 * @property {number} ttlMs for how long a response is trusted
 * @property {number} widenMs until one more node gets a copy
 * @property {number} slowMs until a node without a response is slow
 * @property {number} attemptMs the least time for a copy
 */

/** @type {Pace} */
export const REPORT_PACE = { ttlMs: REPORT_TTL_MS, widenMs: 1500, slowMs: 1500, attemptMs: 10_000 };

/** @param {number} ttlMs @returns {Pace} */
export function urgentPace(ttlMs) {
  const widenMs = Math.min(Math.max(ttlMs / 20, 100), 1000);
  const slowMs = Math.max(ttlMs / 6, 250);
  return { ttlMs, widenMs, slowMs, attemptMs: Math.max(slowMs, 1000) };
}
