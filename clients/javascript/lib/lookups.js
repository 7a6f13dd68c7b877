// Resolves names in Node.js. internal/sys/lookup has the same rules:
//
// 1. A name has one lookup at a time, which outlives the request that began it.
// 2. A slow lookup's answer also serves those who ask in the next seconds.
// 3. While a lookup is slow, or if it fails, verified TLS may use the last good addresses. That
//    ends with "no such name".
// 4. An answer replaces those addresses, however late it is.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { process } from "./runtime.js";
import { sleep, until } from "./time.js";

const SLOW_LOOKUP_MS = 200;
const MAX_FRESH_MS = 30_000; // a pause of the program looks like a slow lookup

/**
 * @typedef {{address: string, family: number}} HostAddress
 * @typedef {{slowAt: number, ended: AbortSignal, answer: Promise<HostAddress[]>}} HostQuery
 *
 * @typedef {object} HostState
 * @property {HostAddress[]} [good]
 * @property {number} freshUntil for rule 2
 * @property {HostQuery} [underWay]
 */

export class Lookups {
  /** @type {Map<string, HostState>} */
  #hosts = new Map(); // only those of the listed endpoints
  /** @type {any} */
  #dns;
  #names; // in the order in which calls try them

  /** @param {string[]} urls the listed endpoints that have a name */
  constructor(urls) {
    this.#names = [...new Set(urls.map((url) => new URL(url).hostname))];
  }

  /** @param {URL} url @returns {Promise<HostAddress[]>} */
  async resolve({ hostname, protocol }) {
    this.#dns ??= (await import("node:dns")).default;
    const host = this.#stateOf(hostname);
    if (host.good && until(host.freshUntil) > 0) return host.good;
    const { slowAt, ended, answer } = (host.underWay ??= this.#begin(hostname, host));
    await sleep(until(slowAt), ended);
    if (host.good && verifiesPeer(protocol)) return host.good;
    if (!ended.aborted) this.#lookUpNext(hostname);
    return answer;
  }

  /**
   * Returns the option `lookup` of node:net.
   * @param {URL} url @param {string} [pinned] is the only address, for as long as the name has it
   * @returns {(name: string, options: {all?: boolean}, done: Function) => void}
   */
  optionFor(url, pinned) {
    return (_, { all }, done) => this.resolve(url).then((found) => {
      const own = found.find(({ address }) => address === pinned);
      const chosen = own ? [own] : found;
      if (all) done(null, chosen);
      else done(null, chosen[0]?.address, chosen[0]?.family);
    }, (error) => done(error));
  }

  /** @param {string} name @returns {HostState} */
  #stateOf(name) {
    const host = this.#hosts.get(name) ?? { freshUntil: 0 };
    this.#hosts.set(name, host);
    return host;
  }

  /**
   * Without this, each try of a call would begin another slow lookup, and none would see its
   * answer. More names would only queue: by default, Node.js runs two lookups at once.
   * @param {string} slow
   */
  #lookUpNext(slow) {
    const name = this.#names[(this.#names.indexOf(slow) + 1) % this.#names.length] ?? slow;
    const host = this.#stateOf(name);
    if (until(host.freshUntil) === 0) host.underWay ??= this.#begin(name, host);
  }

  /** @param {string} name @param {HostState} host @returns {HostQuery} */
  #begin(name, host) {
    const began = performance.now();
    const ended = new AbortController();
    const hints = process.platform === "win32" ? 0 : this.#dns.ADDRCONFIG; // as node:net does
    /** @type {Promise<HostAddress[]>} */
    const answer = new Promise((resolve, reject) => {
      this.#dns.lookup(name, { all: true, hints }, (error, found, family) => {
        if (error) reject(error);
        else resolve(Array.isArray(found) ? found : [{ address: found, family }]); // of a mock
      });
    });
    const end = () => {
      host.underWay = undefined;
      ended.abort();
    };
    answer.then((found) => {
      const now = performance.now();
      const tookMs = now - began;
      host.good = found;
      if (tookMs >= SLOW_LOOKUP_MS) host.freshUntil = now + Math.min(2 * tookMs, MAX_FRESH_MS);
      end();
    }, (error) => {
      if (error.code === "ENOTFOUND") host.good = undefined;
      end();
    });
    return { slowAt: began + SLOW_LOOKUP_MS, ended: ended.signal, answer };
  }
}

/** @param {string} protocol @returns {boolean} */
export function verifiesPeer(protocol) {
  return protocol === "https:" && process.env.NODE_TLS_REJECT_UNAUTHORIZED !== "0";
}
