// Asks the store which configuration a consumer may run. The node merges and admits.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { parseDocument } from "./document.js";
import { jsonOf } from "./encoding.js";
import { Deadline } from "./time.js";
import { PATIENT } from "./traffic.js";

export const OFFER_WAIT_MS = 25_000; // proxies take a longer silence for a failure of the node

/**
 * @typedef {object} Offer A document, or the reason why the layers give none.
 * @property {string} store
 * @property {number} revision
 * @property {number[]} held
 * @property {boolean} canary it is still held back from others
 * @property {boolean} skipTrying nothing depends on that report
 * @property {string} identity
 * @property {string} text the whole response
 * @property {Error} [flaw]
 */

/**
 * Tells documents apart. The node's digest would stay the same if somebody edited the cache.
 * @param {string} response
 */
export function identityOf(response) {
  return JSON.stringify(parseDocument(response).document, (_, value) =>
    typeof value === "object" ? value : `${typeof value} ${value}`);
}

// ask and poll return the offer if it differs from the last one.
export class Offers {
  #nodes;
  #request;
  #etag;

  /** @param {any} nodes @param {object} lists @param {AbortSignal} signal */
  constructor(nodes, lists, signal) {
    this.#nodes = nodes;
    const traffic = PATIENT;
    this.#request = { method: "GET", path: "/v1/config", reads: true, traffic, lists, signal };
  }

  ask(traffic = PATIENT) {
    return this.#send({ ...this.#request, traffic });
  }

  // Waits for news at one node. If that fails, ask shows whether the others work.
  /** @param {number} waitMs */
  poll(waitMs) {
    const attemptMs = waitMs + 5000;
    const query = { wait: `${waitMs}ms` };
    const patience = { lane: "wait", once: true, attemptMs, deadline: new Deadline(attemptMs) };
    return this.#send({ ...this.#request, query, ...patience });
  }

  // Whether all endpoints are silent.
  get isCutOff() {
    return this.#nodes.pacer.isCutOff;
  }

  // Returns the names of the document's keys, or none if the store doesn't respond.
  async listKeys() {
    const query = { origins: true };
    try {
      return Object.keys(jsonOf(await this.#nodes.send({ ...this.#request, query })).origins);
    } catch {
      return [];
    }
  }

  /** @param {object} request */
  async #send(request) {
    let text;
    try {
      const headers = { "If-None-Match": this.#etag };
      text = new TextDecoder().decode((await this.#nodes.send({ ...request, headers })).bytes);
    } catch (/** @type {any} */ error) {
      if (!error?.problem?.etag) throw error;
      return this.#offerOf(error.problem, "", error);
    }
    return this.#etag && !text ? undefined : this.#offerOf(JSON.parse(text), text);
  }

  /**
   * @param {any} fields @param {string} text @param {Error} [flaw]
   * @returns {Offer | undefined}
   */
  #offerOf(fields, text, flaw) {
    const { etag, store = "", revision = 0, held = [], canary = false } = fields;
    if (etag && etag === this.#etag) return undefined; // a proxy has dropped If-None-Match
    this.#etag = etag;
    const identity = text && identityOf(text);
    const skipTrying = Boolean(fields.skipTrying) && !canary;
    return { store, revision, held, canary, skipTrying, identity, text, flaw };
  }
}
