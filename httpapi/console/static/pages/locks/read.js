// Reads the locks that a user may see.

import { isHidden, skipHidden } from "../../lib/internal.js";
import { covers } from "../../lib/rights.js";

const PAGE = 50;
const MAX_SLOT_PREFIXES = 8; // each costs a request per second

/** Runs `read(options)`. Without a leader it takes what this node has. That answer has `ageMs`. */
export async function currentOrStale(read, signal) {
  try {
    return await read({ signal });
  } catch (error) {
    if (!error.temporary) throw error;
    return read({ signal, consistency: "stale" });
  }
}

/** Returns null if the store knows no such lock. */
export async function readLock(client, resource, options) {
  try {
    return await client.getLock(resource, options);
  } catch (error) {
    if (error.code !== "lock_not_found") throw error;
    return null;
  }
}

/**
 * Whoever waits for a slot such as workers/3/ is in the queue of workers/. This sets `slotQueue` to
 * that lock, in each slot for which somebody waits.
 */
export async function addSlotQueues(client, rights, locks, options) {
  const prefixOf = (lock) => lock.resource.match(/^(.+\/)\d+\/$/s)?.[1];
  const prefixes = [...new Set(locks.map(prefixOf))]
    .filter((prefix) => prefix && rights.can("read", prefix));
  for (const prefix of prefixes.slice(0, MAX_SLOT_PREFIXES)) {
    const queue = await readLock(client, prefix, options);
    for (const lock of locks) {
      if (queue?.waiting > 0 && prefixOf(lock) === prefix) lock.slotQueue = queue;
    }
  }
}

/** Returns one page of locks. A list must stay within one grant, so it reads scope after scope. */
export async function readPage(client, scopes, filter, options) {
  const first = scopes.findIndex((scope) => covers(scope, filter.after));
  const locks = [];
  let ageMs;
  for (const scope of scopes.slice(Math.max(first, 0))) {
    const part = await readScope(client, scope, filter, options);
    locks.push(...part.locks);
    ageMs ??= part.ageMs;
    if (locks.length > PAGE) break;
  }
  const next = locks.length > PAGE && locks[PAGE - 1].resource;
  return { locks: locks.slice(0, PAGE), next, ageMs };
}

async function readScope(client, scope, { prefix, all, after }, options) {
  if (!scope.startsWith(prefix) && !covers(scope, prefix)) return { locks: [] };
  if (isTree(scope)) {
    return listShown(client, prefix, {
      ...options,
      prefix: covers(scope, prefix) ? prefix : scope,
      after: covers(scope, after) && after,
      limit: PAGE + 1,
      all,
    });
  }
  const skipped = scope === after || isHidden(scope, prefix);
  const lock = skipped ? null : await readLock(client, scope, options);
  return { locks: lock && (lock.held || all) ? [lock] : [], ageMs: lock?.ageMs };
}

async function listShown(client, asked, query) {
  const locks = [];
  for (let { after } = query; ; ) {
    const page = await client.listLocks({ ...query, after });
    locks.push(...page.locks.filter(({ resource }) => !isHidden(resource, asked)));
    if (!page.next || locks.length >= query.limit) return { ...page, locks };
    after = skipHidden(page.next, asked);
  }
}

function isTree(scope) {
  return scope === "" || scope.endsWith("/");
}
