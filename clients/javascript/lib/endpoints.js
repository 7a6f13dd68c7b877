/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { sleep } from "./time.js";

const MAX_ADDRESSES = 32; // of one name

// Requests go to one endpoint until it fails, and then to the next. They stay with the first store
// that serves them, until that is replaced. client/DESIGN.md gives the reasons for the rules.
export class Endpoints {
  // Each has a url. These fields may be missing:
  // - address: one of several that its name has
  // - unresolved: it has a name that may turn out to have several
  // - confirmed, served: it has answered for the store since its last failure, or at any time
  #all;
  #lookups; // unless fetch resolves the names
  #missing = new Map(); // were asked in vain since the store last answered, and named this one
  current;
  storeId;

  constructor(urls, lookups) {
    this.#lookups = lookups;
    this.#all = urls.map((url) => ({ url, unresolved: Boolean(lookups) && hasName(url) }));
    [this.current] = this.#all;
  }

  get several() {
    return this.#all.length > 1;
  }

  // Returns the endpoints that are not in `tried`, the best one first.
  untried(tried) {
    const first = Math.max(0, this.#all.indexOf(this.current));
    const inOrder = [...this.#all.slice(first), ...this.#all.slice(0, first)];
    return inOrder.filter((endpoint) => !tried.has(endpoint));
  }

  // Moves on, unless another request has already done so.
  async leave(endpoint, faulty, lookupMs) {
    if (faulty) {
      endpoint.confirmed = false;
      if (!this.#missing.has(endpoint)) this.#missing.set(endpoint, undefined);
    }
    if (this.#lookups && hasName(endpoint.url)) {
      const done = new AbortController();
      this.lookUp(endpoint).then(() => done.abort());
      await sleep(lookupMs, done.signal);
    }
    if (this.current !== endpoint) return;
    this.current = this.#all[(this.#all.indexOf(endpoint) + 1) % this.#all.length];
  }

  // Reports whether a node that has named a store may serve the client.
  accepts(endpoint, storeId) {
    if (this.storeId && storeId && storeId !== this.storeId) {
      this.#missing.set(endpoint, storeId);
      if (!this.#isReplacedBy(storeId)) return false;
      this.storeId = undefined;
      this.learn(endpoint, storeId);
    }
    if (storeId !== this.storeId) return true;
    for (const [other, named] of this.#missing) if (named) other.served = false;
    this.#missing.clear();
    endpoint.confirmed = endpoint.served = true;
    return true;
  }

  // Notes that a node has served a request.
  learn(endpoint, storeId) {
    if (this.storeId || !storeId) return;
    this.storeId = storeId;
    this.#missing.clear();
    for (const other of this.#all) other.confirmed = other.served = other === endpoint;
  }

  moveTo(storeId) {
    if (storeId === this.storeId) return;
    this.storeId = undefined;
    this.learn(undefined, storeId);
  }

  #isReplacedBy(storeId) {
    if (!this.#all.every((endpoint) => this.#missing.has(endpoint))) return false;
    const votes = this.#all.filter((endpoint) => this.#missing.get(endpoint) === storeId);
    return 2 * votes.length > this.#all.length || votes.some(({ served }) => served);
  }

  // fetch would choose the first address that accepts a connection, even if the node there hangs.
  // So after a failure each address becomes an endpoint, that first one last.
  async lookUp({ url }) {
    if (!this.#lookups || !hasName(url)) return;
    const named = this.#all.find((endpoint) => endpoint.url === url && !endpoint.address);
    const answer = await this.#lookups.resolve(new URL(url)).catch(() => []);
    const found = [...new Set(answer.map(({ address }) => address))].slice(0, MAX_ADDRESSES);
    named.unresolved = false;
    if (found.length === 0) return;
    const isAddress = (endpoint) => endpoint.url === url && endpoint.address;
    const wanted = found.length > 1 ? [...found.slice(1), found[0]] : [];
    const kept = this.#all.filter((each) => isAddress(each) && wanted.includes(each.address));
    const added = wanted.filter((address) => !kept.some((each) => each.address === address))
      .map((address) => ({ url, address }));
    this.#all = this.#all.filter((endpoint) => !isAddress(endpoint))
      .flatMap((endpoint) => (endpoint === named ? [named, ...kept, ...added] : endpoint));
    if (!this.#all.includes(this.current)) this.current = named;
  }
}

export function hasName(url) {
  return !/^\[|^[\d.]+$/.test(new URL(url).hostname);
}
