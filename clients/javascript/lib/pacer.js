// Decides when an endpoint may get a patient or an urgent try. traffic.js declares those.
//
// A client is starved once no call has been served for STARVED_AFTER_MS since following failed.
// Then an endpoint that responds without serving is silent too, and each pause is about as long as
// the time between two renewals.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { failedToConnect, isDown, isSilence, skipError } from "./errors.js";
import { Budget, Replacements } from "./replacements.js";
import { ENDPOINT_CODES, isPassing } from "./retries.js";
import { sleepUnless, until } from "./time.js";
import { BUDGET_TOKENS, LINGER_MS, QUICK_COPIES, SILENCE_PAUSES_MS } from "./traffic.js";
import { STARVED_AFTER_MS, STARVED_PAUSE_MS } from "./traffic.js";

const MAX_LINGERING = 16; // requests. Each holds a file

/** @typedef {import("./traffic.js").Traffic} PacedTraffic */

/**
 * @typedef {"served" | "unserved" | "alive"} Sign What a response shows about a node. It has
 *   decided on a call, even if it has refused it. Or it is busy or has no leader. Or it only runs.
 */

/** @param {string} path @param {number} status @returns {Sign} */
export function signOf(path, status) {
  if (status >= 500 || status === 429) return "unserved";
  return path === "/v1/status" ? "alive" : "served";
}

// What the tries at one endpoint have shown.
class Target {
  responses = 0;
  turn = 0; // of the last patient try
  triedAt = 0; // its time
  /** @type {any} */
  silence; // the error of a patient try, unless a node has responded since
  /** @type {Set<{exchange: any, slowAt: number}>} */
  unanswered = new Set(); // the open copies of hedged requests since the last response

  /** @param {Budget} budget @param {Budget} allowance */
  constructor(budget, allowance) {
    this.replacements = new Replacements(budget, allowance);
  }

  get isDown() {
    return Boolean(this.silence) && isDown(this.silence);
  }

  // A dial that hangs costs the node nothing, so urgent traffic doesn't count it.
  /** @param {boolean} patient */
  isSlow(patient) {
    const now = performance.now();
    for (const { exchange, slowAt } of this.unanswered) {
      if (slowAt <= now && (patient || exchange.reached)) return true;
    }
    return false;
  }
}

export class Pacer {
  #endpoints;
  /** @type {WeakMap<object, Target>} */
  #targets = new WeakMap();
  #turns = 0;
  #pauses = 0; // of the backoff, since the last patient success
  #pauseEnd = 0;
  #failedAt = Infinity; // following's first failure since a call was served
  #budget = new Budget(BUDGET_TOKENS, () => this.notify());
  #allowance = new Budget(QUICK_COPIES, () => this.notify()); // for lossy endpoints
  #lingering = 0;
  #changed = new AbortController();

  /** @param {import("./endpoints.js").Endpoints} endpoints */
  constructor(endpoints) {
    this.#endpoints = endpoints;
  }

  // Aborts when a try may have become ready earlier.
  get changed() {
    return this.#changed.signal;
  }

  // Whether all endpoints are silent.
  get isCutOff() {
    return this.#all().every(({ silence }) => silence);
  }

  notify() {
    const before = this.#changed;
    this.#changed = new AbortController();
    before.abort();
  }

  /**
   * Begins a try of a call that has its own loop. It waits for the backoff, but throws if that
   * lasts beyond latest, or if another endpoint is the better choice.
   * @param {object} endpoint @param {{traffic?: PacedTraffic, signal?: AbortSignal}} request
   * @param {number} latest
   */
  async admit(endpoint, { traffic, signal }, latest) {
    if (!traffic) return;
    const target = this.#target(endpoint);
    for (let readyAt; (readyAt = this.#backoffEnd(endpoint, traffic)) > 0; ) {
      const hasChoice = readyAt === Infinity || !this.isCutOff || this.#takesNoTurn(target);
      if (hasChoice || signal?.aborted || until(latest) === 0) throw skipError(target.silence);
      await sleepUnless(until(Math.min(readyAt, latest)), [signal, this.changed]);
    }
    this.#takeTurn(endpoint, traffic);
  }

  /**
   * Returns when the endpoint may get a copy of a hedged request, or 0 if that is now.
   * @param {object} endpoint @param {PacedTraffic} traffic
   * @param {boolean} stays a report prefers the endpoint, even if that is slow
   */
  readyAt(endpoint, traffic, stays = false) {
    const backoffEnd = this.#backoffEnd(endpoint, traffic);
    if (!this.#target(endpoint).isSlow(traffic.patient)) return backoffEnd;
    if (traffic.patient && this.#endpoints.several && !stays) return Infinity;
    return Math.max(backoffEnd, this.#budgetAt(endpoint, traffic).tokenAt());
  }

  /** @param {object} endpoint @returns {boolean} */
  isLossy(endpoint) {
    return this.#target(endpoint).replacements.isLossy;
  }

  /**
   * Begins a copy that is ready.
   * @param {object} endpoint @param {PacedTraffic} traffic
   * @param {import("./replacements.js").Ticket} ticket
   */
  beginCopy(endpoint, traffic, ticket) {
    this.#takeTurn(endpoint, traffic);
    const isSlow = this.#target(endpoint).isSlow(traffic.patient);
    if (isSlow) this.#budgetAt(endpoint, traffic).pay(ticket);
  }

  /**
   * Follows an exchange. Call failed or succeeded with its result. Then end closes it, but may
   * first let it linger for an answer that the caller has given up on, to keep its connection.
   * @param {object} endpoint @param {any} request @param {any} exchange
   */
  track(endpoint, { traffic, signal, method, lane, ticket = {} }, exchange) {
    const { slowAt } = ticket;
    const target = this.#target(endpoint);
    const { responses } = target;
    const lingerEnd = performance.now() + LINGER_MS;
    const copy = { exchange, slowAt };
    if (slowAt) target.unanswered.add(copy);
    exchange.traffic = traffic;
    // The only endpoint may be a load balancer, where another connection gets another node.
    exchange.mayConnectAgain = () => !traffic || Boolean(ticket.paid) ||
      (!this.#endpoints.several && this.#budgetAt(endpoint, traffic).pay(ticket));
    // The signal of an ordinary call may be the program's own timeout.
    const isOrdinary = !traffic && lane !== "wait";
    const isCanceled = () => !isOrdinary && signal?.aborted;
    const replacement = target.replacements.track(exchange, ticket, isCanceled);
    let isUnserved = false;
    exchange.onNodeResponse = (/** @type {Sign} */ sign) => {
      isUnserved = sign === "unserved";
      replacement.heard();
      this.#heard(target, sign);
    };
    return {
      succeeded: () => {
        if (method !== "GET") replacement.succeeded(); // a probe is quick even with a slow disk
        if (traffic?.patient) this.#pauses = 0;
        if (this.#target(this.#endpoints.current).silence) this.#endpoints.current = endpoint;
      },
      failed: (/** @type {any} */ error) => {
        if (!exchange.reached || failedToConnect(error.cause)) ticket.paid?.refund(ticket);
        if (!traffic?.patient || signal?.aborted) return;
        const isSilent = isSilence(error) && target.responses === responses;
        const blamesNode = isPassing(error) || ENDPOINT_CODES.includes(error.code);
        if (!isSilent && !(isUnserved && error.status && blamesNode)) return;
        this.#failedAt = Math.min(this.#failedAt, performance.now());
        if (isSilent || this.#isStarved()) target.silence = error;
      },
      end: async (/** @type {Promise<unknown> | false} */ lateAnswer) => {
        const isSent = !exchange.unsent && !exchange.connecting;
        const mayLinger = isSent && !exchange.ended && until(lingerEnd) > 0;
        if (lateAnswer && mayLinger && this.#lingering < MAX_LINGERING) {
          this.#lingering++;
          await exchange.limit(until(lingerEnd), lateAnswer).catch(() => {});
          this.#lingering--;
        }
        exchange.close();
        const wasOpen = target.unanswered.delete(copy);
        if (wasOpen && until(slowAt) === 0) this.notify();
      },
    };
  }

  /** Notes any response from a node. @param {Target} target @param {Sign} sign */
  #heard(target, sign) {
    // A node that has just returned may have an election ahead.
    if (sign === "served" || target.isDown) this.#failedAt = Infinity;
    const isNews = !this.#isStarved() || (sign === "alive" && !target.silence?.status);
    const wasHeldBack = (isNews && target.silence) || target.isSlow(true);
    target.responses++;
    if (isNews) target.silence = undefined;
    target.unanswered.clear();
    if (wasHeldBack) this.notify();
  }

  /**
   * Returns 0 if a try may begin. Silent endpoints take turns, but not while they have a copy.
   * @param {object} endpoint @param {PacedTraffic} traffic
   */
  #backoffEnd(endpoint, { eagerUntil, passes }) {
    const target = this.#target(endpoint);
    if (!target.silence || until(eagerUntil) > 0) return 0;
    const isAhead = (/** @type {Target} */ other) => other.silence && other.turn < target.turn &&
      other.unanswered.size === 0 && !this.#takesNoTurn(other);
    const takesTurn = !this.#takesNoTurn(target);
    if (takesTurn && this.#all().some(isAhead)) return Infinity;
    const end = Math.min(takesTurn ? this.#pauseEnd : target.triedAt + STARVED_PAUSE_MS, ...passes);
    return until(end) > 0 ? end : 0;
  }

  /** @param {object} endpoint @param {PacedTraffic} traffic */
  #takeTurn(endpoint, { patient, eagerUntil, passes }) {
    if (!patient) return;
    const target = this.#target(endpoint);
    target.turn = ++this.#turns;
    target.triedAt = performance.now();
    while (until(passes[0] ?? Infinity) === 0) passes.shift();
    if (!target.silence || this.#takesNoTurn(target)) return;
    if (until(eagerUntil) === 0 && until(this.#pauseEnd) === 0) {
      const usualMs = SILENCE_PAUSES_MS[Math.min(this.#pauses++, SILENCE_PAUSES_MS.length - 1)];
      const [leastMs, jitter] = this.#spares() ? [STARVED_PAUSE_MS, 0.25] : [usualMs / 2, 1];
      this.#pauseEnd = performance.now() + leastMs * (1 + jitter * (1 - Math.random()));
    }
    this.notify(); // it is the turn of another endpoint
  }

  #isStarved() {
    return performance.now() >= this.#failedAt + STARVED_AFTER_MS;
  }

  // Reports whether the client is starved, and a silent endpoint may run.
  #spares() {
    return this.#isStarved() && this.#all().some((each) => each.silence && !each.isDown);
  }

  // A dead node takes no turn from those that run. It gets a dial about once in a pause.
  /** @param {Target} target */
  #takesNoTurn(target) {
    return target.isDown && this.#spares();
  }

  /** @param {object} endpoint @param {PacedTraffic} traffic */
  #budgetAt(endpoint, { patient }) {
    return this.#target(endpoint).replacements.budgetFor(patient);
  }

  #all() {
    return this.#endpoints.untried(new Set()).map((endpoint) => this.#target(endpoint));
  }

  /** @param {object} endpoint */
  #target(endpoint) {
    const target = this.#targets.get(endpoint) ?? new Target(this.#budget, this.#allowance);
    this.#targets.set(endpoint, target);
    return target;
  }
}
