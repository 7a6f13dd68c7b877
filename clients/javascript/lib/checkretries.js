// When a config repeats a failed check, and when rollouts hear of the failure. client/DESIGN.md has
// the rules, which all clients share.

import { OFFER_WAIT_MS } from "./offers.js";
import { backoff, until } from "./time.js";

/** @typedef {import("./offers.js").Offer} FailedOffer */

export class CheckRetries {
  /** @type {FailedOffer | undefined} whose check has failed */
  offer;
  /** @type {{offer: FailedOffer, reason: string} | undefined} the first that is not reported yet */
  first;
  #limitMs;
  #failures = 0;
  #dueAt = 0;
  #deadline = 0; // for first

  /** @param {number} limitMs the option retryCheckForMs */
  constructor(limitMs) {
    this.#limitMs = limitMs;
  }

  /**
   * Plans the next check. isNew is false if the same document has failed just before.
   * @param {FailedOffer} offer @param {string} reason @param {boolean} isNew
   */
  schedule(offer, reason, isNew) {
    if (!this.#limitMs) return;
    const now = performance.now();
    if (isNew) this.#failures = 0;
    if (isNew && !this.first) {
      this.first = { offer, reason };
      this.#deadline = now + this.#limitMs;
    }
    this.offer = offer;
    this.#dueAt = now + 5 * backoff(this.#failures++, 6000); // from half a second to 30 seconds
    if (now < this.#deadline) this.#dueAt = Math.min(this.#dueAt, this.#deadline);
  }

  // Reports whether a check has failed, and still has time to succeed.
  delaysRefusal() {
    return Boolean(this.offer && this.first) && until(this.#deadline) > 0;
  }

  dueOffer() {
    return until(this.#dueAt) === 0 ? this.offer : undefined;
  }

  // Returns how long a poll may last.
  waitMs() {
    return this.offer ? Math.min(Math.floor(until(this.#dueAt)) + 1, OFFER_WAIT_MS) : OFFER_WAIT_MS;
  }
}
