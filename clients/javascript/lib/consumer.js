// A follower that reports to rollouts, and takes part in their stages. The store decides all.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { bytesOf, jsonOf } from "./encoding.js";
import { STOPPED, reasonFor } from "./report.js";
import { backoff, Deadline, onAbort, sleep } from "./time.js";
import { PATIENT } from "./traffic.js";

const POLL_MS = 25_000; // proxies take a longer silence for a failure of the node
const POLL_ATTEMPT_MS = POLL_MS + 5000;

// Passes each new view to `use`, reports the result, and yields the views that it accepts.
export async function* consume(nodes, follower, reporter, { prefix, use, signal, onRetry }) {
  const query = { prefix, consumer: reporter.key };
  const admission = new Admission(nodes, query, () => follower.repeat(), onRetry);
  // Leaving the loop is no orderly end, because its body may have crashed.
  const unlisten = onAbort(signal, () => {
    admission.close();
    reporter.close(STOPPED);
  });
  let shown, reason;
  try {
    for await (const stored of follower.trees({ afterEachList: true })) {
      const view = await admission.viewOf(stored);
      if (!view || signal?.aborted) continue;
      const { tree: { keys, storeId, storeRevision: revision }, held, canary } = view;
      const state = JSON.stringify([storeId, keys.map((k) => [k.key, k.revision, k.missing])]);
      const isNew = state !== shown;
      if (isNew) {
        shown = state;
        await reporter.send("trying", { store: storeId, revision, held, canary });
        if (signal?.aborted) break;
        reporter.mask?.add(keys.map(valueOfKey));
        reason = await refusalOf(use, view.tree);
        if (!reason) reporter.mask?.accept();
      }
      const fields = { store: storeId, revision, held, canary, reason };
      await reporter.send(reason ? "refused" : "healthy", fields);
      if (isNew && !reason) yield view.tree;
    }
  } finally {
    unlisten();
    admission.close();
    await reporter.close("");
  }
}

/** @param {any} entry @returns {import("./mask.js").NamedValue} */
function valueOfKey(entry) {
  return { path: entry.key, name: entry.key, text: new TextDecoder().decode(bytesOf(entry)) };
}

async function refusalOf(use, tree) {
  try {
    await use(tree);
    return undefined;
  } catch (error) {
    console.warn(`fencekv: the keys of revision ${tree.storeRevision} are refused:`, error);
    return reasonFor(error);
  }
}

// Asks the store which changes are held back. A retry or a long poll runs in the background, and
// calls onNews when it is done.
class Admission {
  #nodes;
  #query;
  #onNews;
  #onRetry;
  #failures = 0;
  #asking = new AbortController();
  #news; // the question's store and revision, and its settled promise

  constructor(nodes, query, onNews, onRetry) {
    this.#nodes = nodes;
    this.#query = query;
    this.#onNews = onNews;
    this.#onRetry = onRetry;
  }

  // Returns {tree, held, canary}, unless there is nothing to show until the next tree or news.
  async viewOf(tree) {
    const news = this.#news;
    this.close();
    const { signal } = (this.#asking = new AbortController());
    const isKnown = news?.storeId === tree.storeId && news?.revision === tree.storeRevision;
    let answer;
    try {
      answer = await (isKnown ? news.answer : this.#ask(tree, [], signal));
    } catch (error) {
      if (signal.aborted) return undefined;
      this.#onRetry?.(error);
      this.#askLater(tree, [], backoff(this.#failures++), signal);
      return undefined;
    }
    this.#failures = 0;
    if (answer.outdated) return undefined;
    this.#query = { ...this.#query, canary: "false" }; // shows that the program runs, for a restore
    if (answer.held.length > 0) this.#askLater(tree, answer.held, 0, signal);
    const byKey = new Map([...tree.keys, ...answer.keys].map((each) => [each.key, each]));
    const keys = [...byKey.values()].filter(({ deleted }) => !deleted)
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    const { revision, held, canary = false } = answer;
    return { tree: { ...tree, keys, storeRevision: revision }, held, canary };
  }

  close() {
    this.#asking.abort();
    this.#news = undefined;
  }

  async #askLater(tree, held, pauseMs, signal) {
    await sleep(pauseMs, signal);
    const answer = this.#ask(tree, held, signal);
    await answer.catch(() => {}); // viewOf gets the error
    if (signal.aborted) return;
    this.#news = { storeId: tree.storeId, revision: tree.storeRevision, answer };
    this.#onNews();
  }

  async #ask({ storeRevision: revision, storeId }, held, signal) {
    const polls = held.length > 0;
    const wait = polls && { held: held.join(), wait: `${POLL_MS}ms` };
    const patience = polls &&
      { lane: "wait", attemptMs: POLL_ATTEMPT_MS, deadline: new Deadline(3 * POLL_ATTEMPT_MS) };
    const query = { ...this.#query, revision, ...wait };
    const request = { method: "GET", path: "/v1/admission", query, storeId, signal, ...patience };
    return jsonOf(await this.#nodes.send({ ...request, reads: true, traffic: PATIENT }));
  }
}
