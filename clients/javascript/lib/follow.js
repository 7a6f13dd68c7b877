// The current keys under a prefix, from lists and watches.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { backoff, onAbort, sleep, Stopwatch } from "./time.js";
import { EAGER, PATIENT, TRAFFIC } from "./traffic.js";

// client/follow_leased.go gives the reasons for these.
const MISSING_MS = 10_000; // how long keys may be missing after a break
const AFTERMATH_MS = 6000; // how long after a break an expiry is still blamed on it
const PROBE_MS = 1500;
const MAX_PROBE_GAP_MS = 3000;

// A break is a restore, another store or a loss of contact. It ends with a list of all keys.
export class Follower {
  #client;
  #watch; // yields arrays of events
  #options;
  #keys = new Map();
  #revision = 0;
  #changed = true; // since the last yield
  #wake = new AbortController();
  #returned = new Stopwatch(); // started at the end of the last break
  #heard = new Stopwatch(); // started at the last probe that came in time
  #unconfirmed = new Set(); // leased keys that were not written since the last break began

  constructor(client, watch, options) {
    this.#client = client;
    this.#watch = watch;
    this.#options = options;
  }

  // With afterEachList, it also yields if a list has only brought a new revision.
  async *trees({ afterEachList = false } = {}) {
    const { prefix, signal } = this.#options;
    let reads = 0;
    const read = () => {
      const traffic = reads++ === 0 ? EAGER : PATIENT;
      return this.#client.listAll({ prefix, values: true, signal, [TRAFFIC]: traffic });
    };
    for (let list; (list = await patiently(read, this.#options)); ) {
      this.#beginWith(list);
      this.#changed ||= afterEachList;
      const stream = new AbortController();
      const unlisten = onAbort(signal, () => stream.abort());
      try {
        yield* this.#untilBreak(list.storeId, stream);
      } finally {
        stream.abort();
        unlisten();
      }
    }
  }

  // Makes `trees` yield the newest keys again.
  repeat() {
    this.#changed = true;
    this.#wake.abort();
  }

  #beginWith({ keys, storeRevision }) {
    const old = this.#keys;
    const isSame = (a, b) => ["revision", "value", "valueBase64", "missing"]
      .every((field) => a?.[field] === b?.[field]);
    this.#keys = new Map(keys.map((each) => [each.key, each]));
    this.#unconfirmed.clear();
    for (const [key, each] of old) {
      if (!each.leased || !this.#options.keepLeased) continue;
      if (!this.#keys.has(key)) this.#keys.set(key, { ...each, missing: true });
      else if (isSame(each, this.#keys.get(key))) this.#unconfirmed.add(key);
    }
    this.#changed ||= old.size !== this.#keys.size ||
      [...old].some(([key, each]) => !isSame(each, this.#keys.get(key)));
    this.#revision = storeRevision;
    this.#returned = new Stopwatch();
    this.#heard = new Stopwatch();
  }

  async *#untilBreak(storeId, stream) {
    const { signal } = stream;
    let /** @type {any} */ failure;
    onAbort(signal, () => this.#wake.abort());
    this.#applyChanges(storeId, signal).catch((error) => (failure = error))
      .finally(() => stream.abort());
    if (this.#options.keepLeased) this.#probe(signal);
    while (!signal.aborted && !this.#lostContact()) {
      if (this.#returned.elapsedMs >= MISSING_MS) this.#dropMissing();
      if (this.#changed) {
        this.#changed = false;
        // The caller may change its entries, and later trees must not show that.
        const keys = Array.from(this.#keys.values(), (each) => ({ ...each }))
          .sort((a, b) => (a.key < b.key ? -1 : 1));
        yield { keys, storeRevision: this.#revision, storeId };
      } else {
        this.#wake = new AbortController();
        await sleep(PROBE_MS / 3, this.#wake.signal);
      }
    }
    if (failure && failure.code !== "compacted") throw failure;
  }

  // This continues while the caller is busy, so the caller always gets the newest keys.
  async #applyChanges(storeId, signal) {
    const { prefix, onRetry } = this.#options;
    const options = { prefix, after: this.#revision, storeId, signal, onRetry, [TRAFFIC]: PATIENT };
    for await (const events of this.#watch(options)) {
      if (this.#lostContact()) return;
      // Each tree costs a copy of all keys, so the events that have arrived together share one.
      for (const { revision, changes = [] } of events) {
        for (const change of changes) this.#apply(change);
        this.#revision = revision;
      }
      this.#wake.abort();
    }
  }

  #apply(change) {
    const { key, deleted, expired } = change;
    const blamed = this.#unconfirmed.delete(key) && this.#returned.elapsedMs < AFTERMATH_MS;
    if (!deleted) this.#keys.set(key, change);
    else if (blamed && expired) this.#keys.set(key, { ...this.#keys.get(key), missing: true });
    else this.#keys.delete(key);
    this.#changed = true;
  }

  #dropMissing() {
    for (const [key, { missing }] of this.#keys) {
      if (missing) this.#changed = this.#keys.delete(key);
    }
  }

  // Notices a short outage. A watch can't, because it is silent for ten seconds at a time.
  async #probe(signal) {
    const { prefix } = this.#options;
    const options = { prefix, limit: 1, signal, [TRAFFIC]: PATIENT };
    for (await sleep(PROBE_MS, signal); !signal.aborted; await sleep(PROBE_MS, signal)) {
      const page = await this.#client.list(options).catch(() => {});
      if (page && !this.#lostContact()) this.#heard = new Stopwatch();
    }
  }

  #lostContact() {
    return this.#options.keepLeased && this.#heard.elapsedMs > MAX_PROBE_GAP_MS;
  }
}

// Returns the result of read, however long the cluster is down, or nothing after the signal aborts.
export async function patiently(read, { signal, onRetry }) {
  for (let failures = 0; !signal?.aborted; await sleep(backoff(failures++), signal)) {
    try {
      return await read();
    } catch (/** @type {any} */ error) {
      if (signal?.aborted) break;
      if (!error.temporary && error.code !== "compacted") throw error;
      onRetry?.(error);
    }
  }
  return undefined;
}
