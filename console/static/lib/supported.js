/**
 * Resolves to undefined if the node does not know the route of a request. During an upgrade, a
 * load balancer can send requests to an older node than the one that served the page.
 */
export async function ifSupported(request) {
  try {
    return await request;
  } catch (/** @type {any} */ error) {
    if (error.code !== "route_not_found") throw error;
    return undefined;
  }
}
