// Runs the program's code outside any request. Timers and promises inherit the stores of each
// AsyncLocalStorage, so a health check would forever belong to the request that has started its
// config. It would use that request's transaction, and Next.js would answer it from a cache.

import { process } from "./runtime.js";

// Node.js has no function that leaves all stores. It keeps them under symbols with these names. The
// second one is for --no-async-context-frame.
const STORE_SYMBOLS = ["context_frame", "kAsyncLocalStorageContext"];

// Bun and Deno hide the stores. There the scope has those of the import, so it is made at once.
const emptyScope = newEmptyScope().catch(() => undefined);

/** @template T @param {() => Promise<T>} task @returns {Promise<T>} */
export async function runOutsideRequests(task) {
  const scope = await emptyScope;
  // Without its own promise, a task that calls enterWith would leave a store to the next one.
  return scope ? scope.runInAsyncScope(() => Promise.resolve().then(task)) : task();
}

/** @returns {Promise<any>} an AsyncResource, or nothing in a browser */
async function newEmptyScope() {
  if (!process?.versions?.node) return undefined;
  const { AsyncResource } = await import("node:async_hooks");
  const scope = new AsyncResource("fencekv");
  // A program can also import this module within a request, as Next.js does for a page.
  for (const symbol of Object.getOwnPropertySymbols(scope)) {
    if (STORE_SYMBOLS.includes(String(symbol.description))) scope[symbol] = undefined;
  }
  return scope;
}
