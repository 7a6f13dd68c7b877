// Decides when a silent connection is replaced, what that costs, and what is retired afterwards.
//
// 1. An idle connection is suspect if its last response is older than a request that is silent.
// 2. A try skips suspect connections if it pays from the budget, or follows a timeout. They stay
//    open, because the node may only be slow.
// 3. If a node responds to that try within a second, it is refunded, and they are retired.
// 4. If a copy succeeds within a second, its silent forerunners there are retired and refunded.
// 5. If it is urgent and even quicker, the endpoint is lossy. Copies then use the allowance first.
//
// A request that somebody still waits for is never retired. It has its own timeout.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { until } from "./time.js";
import { LOSSY_MS, QUICK_COPY_MS, QUICK_MS, TOKEN_MS } from "./traffic.js";

/**
 * @typedef {object} Ticket What one try owes to the budget. A copy shares it with its probe.
 * @property {object} [race] is the same for all copies of a hedged request
 * @property {number} [slowAt] when a copy without a response is silent
 * @property {Budget} [paid] where its token is from
 * @property {boolean} [retired] the client has ended it, which says nothing about the node
 *
 * @typedef {{exchange: any, ticket: Ticket, began: number, urgent: boolean}} OpenTry
 */

// Is shared by all endpoints of a client.
export class Budget {
  #fullAt = 0; // when it has all its tokens again
  #size;
  #onRefund;

  /** @param {number} size @param {() => void} onRefund */
  constructor(size, onRefund) {
    this.#size = size;
    this.#onRefund = onRefund;
  }

  // Returns when it has a token, or 0 if that is now.
  tokenAt() {
    const time = this.#fullAt - (this.#size - 1) * TOKEN_MS;
    return until(time) > 0 ? time : 0;
  }

  /** Reports whether the ticket has a token now. @param {Ticket} ticket */
  pay(ticket) {
    if (ticket.paid) return true;
    if (this.tokenAt() > 0) return false;
    this.#fullAt = Math.max(this.#fullAt, performance.now()) + TOKEN_MS;
    ticket.paid = this;
    return true;
  }

  /** @param {Ticket} ticket */
  refund(ticket) {
    ticket.paid = undefined;
    this.#fullAt -= TOKEN_MS;
    this.#onRefund();
  }
}

// Applies the rules to one endpoint.
export class Replacements {
  #budget;
  #allowance;
  #lossyUntil = -Infinity;
  /** @type {Set<OpenTry>} */
  #owing = new Set(); // the tries that are under way without a response
  #lostSince = -Infinity; // when a try began that has timed out, unless it has been replaced

  /** @param {Budget} budget @param {Budget} allowance */
  constructor(budget, allowance) {
    this.#budget = budget;
    this.#allowance = allowance;
  }

  // Reports whether silence has lately meant a lost request, and not a slow node.
  get isLossy() {
    return performance.now() < this.#lossyUntil;
  }

  /** @param {boolean} patient @returns {Budget} */
  budgetFor(patient) {
    const hasAllowance = !patient && this.isLossy && this.#allowance.tokenAt() === 0;
    return hasAllowance ? this.#allowance : this.#budget;
  }

  /**
   * Follows an exchange. Call heard when a node responds, and succeeded when it has served it.
   * @param {any} exchange @param {Ticket} ticket
   * @param {() => boolean} isCanceled reports whether its end is no sign of a timeout
   */
  track(exchange, ticket, isCanceled) {
    const urgent = Boolean(ticket.race) && !exchange.traffic.patient;
    const own = { exchange, ticket, began: performance.now(), urgent };
    const isQuick = () => performance.now() - own.began < QUICK_MS;
    const beatsNextCopy = () => performance.now() - own.began < QUICK_COPY_MS;
    let suspectUntil = -Infinity;
    this.#owing.add(own);
    exchange.skipsIdle = (/** @type {number} */ heardAt) => {
      suspectUntil = this.#claimReplacement(own, heardAt);
      return heardAt <= suspectUntil;
    };
    exchange.onEnd(() => {
      const wasOwing = this.#owing.delete(own);
      if (!wasOwing || isQuick() || ticket.retired || isCanceled()) return;
      this.#lostSince = Math.max(this.#lostSince, own.began);
    });
    return {
      heard: () => {
        this.#owing.delete(own);
        if (urgent && !beatsNextCopy()) this.#lossyUntil = -Infinity;
        if (!isQuick()) return;
        ticket.paid?.refund(ticket);
        exchange.closeIdle?.(suspectUntil);
      },
      succeeded: () => {
        if (!ticket.race || !isQuick()) return;
        const overtook = this.#retireCopies(own);
        if (overtook && urgent && beatsNextCopy()) this.#lossyUntil = performance.now() + LOSSY_MS;
      },
    };
  }

  /**
   * Returns the time up to which a try skips idle connections, by their last response.
   * @param {OpenTry} own @param {number} heardAt of the connection that it would get
   */
  #claimReplacement({ ticket, urgent }, heardAt) {
    if (urgent || ticket.paid) {
      const silentSince = this.#silentCopies().filter((copy) => copy.urgent === urgent)
        .reduce((latest, { began }) => Math.max(latest, began), -Infinity);
      return heardAt <= silentSince && this.budgetFor(!urgent).pay(ticket) ? silentSince : -Infinity;
    }
    const lostSince = this.#lostSince;
    if (heardAt <= lostSince) this.#lostSince = -Infinity; // one new connection for the lost one
    return lostSince;
  }

  /** Reports whether the winner of a race had silent forerunners. @param {OpenTry} winner */
  #retireCopies(winner) {
    const forerunners = this.#silentCopies()
      .filter(({ ticket, began }) => ticket.race === winner.ticket.race && began < winner.began);
    for (const { exchange, ticket } of forerunners) {
      ticket.retired = true;
      ticket.paid?.refund(ticket); // a proxy may have sent a replacement to its hung node, too
      exchange.close();
    }
    return forerunners.length > 0;
  }

  #silentCopies() {
    const now = performance.now();
    return [...this.#owing].filter(({ ticket: { slowAt = Infinity } }) => slowAt <= now);
  }
}
