// Keeps the cache of Next.js away from our requests. Next wraps fetch, and version 14 stores each
// response, even to a POST and despite Cache-Control. A stored renewal would give a lock two
// holders, and a stored read would put passwords on the disk.
//
// `cache: "no-store"` is no help. It fails the build of a static page, and a route's setting
// fetchCache overrides it. The function beneath Next's wrapper would skip the mocks above it.

/** @type {any} */
let nextContext; // the AsyncLocalStorage in which Next finds the route that is running

/**
 * Calls a fetch so that Next only passes the request on. There are two ways to say so, and a
 * wrapper around Next's fetch may defeat either:
 *
 * 1. The request has the mark of Next's own requests. A wrapper that builds a Request drops that.
 * 2. The call runs outside any route. That needs a property of Next's fetch, which wrappers hide.
 *
 * @param {(url: string, init: any) => any} send @param {string} url @param {object} init
 */
export function fetchUncached(send, url, init) {
  const call = () => send(url, { ...init, next: { internal: true } });
  nextContext = /** @type {any} */ (globalThis.fetch)?.__nextGetStaticStore?.() ?? nextContext;
  return nextContext ? nextContext.run(undefined, call) : call();
}
