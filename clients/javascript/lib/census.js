// Which cluster may grant locks. client/census.go has the same rules.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { errorOf } from "./errors.js";
import { sleep, Stopwatch, until } from "./time.js";

const CENSUS_MS = 2000; // for silent endpoints
const RECOUNT_AFTER_MS = 60_000; // if only one node has responded

export class Census {
  #endpoints;
  #identify; // returns the headers of an endpoint's response, or nothing
  #chosen; // a storeId, the number of its nodes, and a Stopwatch
  #counting; // a promise, while a count is under way

  constructor(endpoints, identify) {
    this.#endpoints = endpoints;
    this.#identify = identify;
  }

  // Moves the client to the cluster that most of its endpoints belong to.
  async chooseCluster(deadline) {
    const { storeId, nodes, age } = this.#chosen ?? {};
    const isRecent = nodes > 1 || age?.elapsedMs < RECOUNT_AFTER_MS;
    if (isRecent && storeId === this.#endpoints.storeId) return;
    const limitMs = Math.min(CENSUS_MS, until(deadline) / 2);
    await (this.#counting ??= this.#choose(limitMs).finally(() => (this.#counting = undefined)));
  }

  async #choose(limitMs) {
    const { current } = this.#endpoints;
    if (current.unresolved) {
      const done = new AbortController();
      this.#endpoints.lookUp(current).then(() => done.abort());
      await sleep(limitMs / 2, done.signal);
    }
    if (!this.#endpoints.several) return;
    const ranked = [...(await this.#count(limitMs))].sort((a, b) => b[1] - a[1]);
    const [storeId, nodes] = ranked[0] ?? [];
    if (ranked.length > 1 && ranked[1][1] === nodes) {
      const detail = "The endpoints belong to different clusters, and none has the most nodes.\n" +
        "Run fencekv status, and list the nodes of one cluster only. " +
        "After a recovery, stop the old cluster's nodes.";
      throw errorOf({ code: "unreachable", title: "Several clusters", detail });
    }
    if (storeId) this.#endpoints.moveTo(storeId);
    this.#chosen = { storeId, nodes, age: new Stopwatch() };
  }

  // Counts the nodes of each store, until most endpoints agree or the time is up.
  async #count(limitMs) {
    const [all, own] = [this.#endpoints.untried(new Set()), this.#endpoints.storeId];
    const nodes = new Map(own ? [[own, 1]] : []); // a node of it has served the client
    const names = new Map();
    const decided = new AbortController();
    await Promise.all(all.map(async (endpoint) => {
      const headers = await this.#identify(endpoint, limitMs, decided.signal);
      const storeId = headers?.get("Fence-Store");
      if (!storeId) return;
      const named = [...(names.get(storeId) ?? []), headers.get("Fencekv-Node")];
      names.set(storeId, named);
      const { size } = new Set(named);
      nodes.set(storeId, size);
      if (size > 1 && 2 * named.length > all.length) decided.abort();
    }));
    return nodes;
  }
}
