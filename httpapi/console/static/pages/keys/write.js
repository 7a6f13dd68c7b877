// Makes a change, under a lock if it needs one, and works out what became of it.
//
// A change has these fields:
//
//   resource           what to lock, and the scope of the request ID
//   isFenced()         reports whether the write needs a token
//   isUnchanged()      reports whether the store still has what the user has seen
//   send(token)        writes, on the condition that it still has
//   findVersion(id)    looks for the request in the history
//   describe(receipt)  says what was written
//   unfinished         only for a change in parts: what to say if its last part was not written
//
// A result is {outcome, detail}, where the outcome is applied, not_applied or unknown. An unknown
// one has a `request` for findOut, and an applied one says what was `written`. `warning` is set if
// the lock may still be held.

const HOLDER = "console";
const LEASE_MS = 15000;
const LOCK_WAIT_MS = 2000;
const MIN_TTL_MS = 1000;
const MAX_REASON_BYTES = 256;
const STILL_LOCKED = `The lock may stay held for up to ${LEASE_MS / 1000} seconds.`;
const CHANGED = { code: "revision_mismatch" };

/** Never throws. */
export async function applyChange(client, change) {
  let lease;
  try {
    // Ask first, because operators alert on refused writes.
    if (!(await change.isFenced())) {
      const result = await write(client, change);
      if (result.code !== "token_required") return result;
    }
    // A new token would shut out the last one for nothing.
    if (!(await change.isUnchanged())) return notApplied(change, CHANGED);
    const options = { holder: HOLDER, ttlMs: LEASE_MS, waitMs: LOCK_WAIT_MS };
    lease = await client.acquire(change.resource, options);
  } catch (/** @type {any} */ error) {
    // Even if the outcome of the acquire is unknown, no write is on its way.
    return { ...notApplied(change, error), warning: error.outcome === "unknown" && STILL_LOCKED };
  }
  const result = await write(client, change, lease.token);
  try {
    await client.release(lease);
  } catch (/** @type {any} */ error) {
    if (error.code !== "not_holder") result.warning = STILL_LOCKED;
  }
  return result;
}

/** Seals a request whose answer was lost. Then it has either taken effect, or never will. */
export async function findOut(client, request) {
  const { change, requestId, requestBase } = request;
  try {
    const fate = await client.seal(change.resource, requestId, { requestBase });
    if (fate.state === "applied") return applied(change, fate);
    if (change.unfinished) return { outcome: "unknown", detail: change.unfinished };
    if (fate.state === "refused") return notApplied(change, CHANGED);
    if (fate.state === "sealed") {
      const message = "The write did not take effect, and now it never will.";
      return notApplied(change, { message });
    }
    const version = await change.findVersion(requestId);
    if (version) return applied(change, version);
    return unknown(request, "The store no longer remembers. Check the history.");
  } catch (/** @type {any} */ error) {
    return unknown(request, error.message);
  }
}

/**
 * Returns the change that makes a key `target`, which can be a delete, if it is still `seen`. With
 * `keepsExpiry`, the new value gets the time that the old one has left. `now` skips the canary.
 */
export function keyChange(client, key, review) {
  const { seen, target, reason, kind = "", keepsExpiry = false, now = false } = review;
  checkReason(reason);
  return {
    resource: key,
    isFenced: () => !keepsExpiry && client.fenced(key), // a put with a TTL gets its own token
    // The condition for a deleted key is only "does not exist", which a later delete meets, too.
    isUnchanged: async () => ((await entryOf(client, key))?.revision ?? 0) === seen.revision,
    async send(token) {
      const options = { ifRevision: seen.deleted ? 0 : seen.revision, reason, token, now };
      if (target.deleted) return client.delete(key, options);
      const { bytes: value, contentType } = target;
      if (keepsExpiry) {
        const ttlMs = Math.max((await entryOf(client, key))?.remainingMs ?? 0, MIN_TTL_MS);
        return client.putWithTtl(key, value, { ...options, contentType, ttlMs });
      }
      if (!kind) return client.put(key, value, { ...options, contentType });
      // Only a transaction can carry a kind.
      const { ifRevision } = options;
      const ops = [{ op: "put", key, value, contentType, kind, ifRevision }];
      const txn = { resource: key, tokens: token && [token], ops };
      const done = await client.txn(txn, { reason, now });
      return { ...done, version: done.versions[0] };
    },
    async findVersion(id) {
      const entry = await entryOf(client, key);
      return entry && [entry, ...entry.history].find((version) => version.requestId === id);
    },
    describe({ version = seen.version + 1, revision }) {
      if (target.deleted) return `The key was deleted at revision ${revision}.`;
      const written = `It was written as v${version}, at revision ${revision}.`;
      if (version <= seen.version + 1) return written;
      return `${written} Somebody created and deleted the key just before. Check its history.`;
    },
  };
}

/** Returns undefined if the store has neither a value nor a history of the key. */
export async function entryOf(client, key) {
  try {
    return await client.meta(key);
  } catch (/** @type {any} */ error) {
    if (error.code !== "key_not_found") throw error;
    return undefined;
  }
}

export function checkReason(reason) {
  if (/\p{Cc}/u.test(reason)) throw new Error("The reason has a tab or another control character.");
  const excess = new TextEncoder().encode(reason).length - MAX_REASON_BYTES;
  if (excess > 0) throw new Error(`The reason is too long. Shorten it by ${excess} bytes.`);
}

// It never throws, so that nobody can mistake its failure for one from before the write.
async function write(client, change, token) {
  try {
    if (!(await change.isUnchanged())) return notApplied(change, CHANGED);
    return applied(change, await change.send(token));
  } catch (/** @type {any} */ error) {
    if (error.problem?.applied) return applied(change, error.problem.applied);
    if (error.outcome !== "unknown") return notApplied(change, error);
    const { requestId, requestBase } = error;
    return findOut(client, { change, requestId, requestBase });
  }
}

function applied(change, receipt) {
  const written = { resource: change.resource, revision: receipt.revision };
  return { outcome: "applied", detail: change.describe(receipt), advice: receipt.warning, written };
}

function notApplied({ resource }, error) {
  const { code, message, problem } = error;
  const details = {
    revision_mismatch: `${resource} has changed since you saw it. Look at it, and decide again.`,
    lock_held: `${problem?.holder ?? "Somebody"} holds the lock. Try again when it is free.`,
  };
  return { outcome: "not_applied", code, detail: details[code] ?? message };
}

function unknown(request, why) {
  return { outcome: "unknown", request, detail: `The write may have taken effect. ${why}` };
}
