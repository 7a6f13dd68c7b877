// Writes an earlier value again, as `fencekv rollback` does.
//
// A result is {outcome, detail}, where the outcome is applied, not_applied or unknown. An unknown
// one has a `request` for findOut. `warning` is set if the lock may still be held.

const HOLDER = "console";
const LEASE_MS = 15000;
const LOCK_WAIT_MS = 2000;
const STILL_LOCKED = `The key may stay locked for up to ${LEASE_MS / 1000} seconds.`;
const CHANGED = "The key has changed since you saw it. Look at the new version, and decide again.";

/**
 * The plan is {seen, target, reason}. It writes the version `target`, but only if the key
 * is still as in the entry `seen`. A fenced key is locked for the write.
 */
export async function rollBack(client, plan) {
  const { key } = plan.seen;
  let lease;
  try {
    // Ask first, because operators alert on refused writes.
    if (!(await client.fenced(key))) {
      const result = await write(client, plan);
      if (result.code !== "token_required") return result;
    }
    await checkUnchanged(client, plan.seen); // a new token would shut out the last one for nothing
    lease = await client.acquire(key, { holder: HOLDER, ttlMs: LEASE_MS, waitMs: LOCK_WAIT_MS });
  } catch (error) {
    // Even if the outcome of the acquire is unknown, no write is on its way.
    return { ...notApplied(error), warning: error.outcome === "unknown" && STILL_LOCKED };
  }
  const result = await write(client, plan, lease.token);
  try {
    await client.release(lease);
  } catch (error) {
    if (error.code !== "not_holder") result.warning = STILL_LOCKED;
  }
  return result;
}

/** Seals a request whose answer was lost. Then it has either taken effect, or never will. */
export async function findOut(client, request) {
  const { key, seen, requestId, requestBase } = request;
  try {
    const fate = await client.seal(key, requestId, { requestBase });
    if (fate.state === "applied") return applied(fate, seen);
    if (fate.state === "refused") return notApplied({ message: CHANGED });
    if (fate.state === "sealed") {
      return notApplied({ message: "The write did not take effect, and now it never will." });
    }
    const entry = await client.meta(key);
    const version = [entry, ...entry.history].find((v) => v.requestId === requestId);
    if (version) return applied(version, seen);
    return unknown(request, "The store no longer remembers. Check the value of the key.");
  } catch (error) {
    return unknown(request, error.message);
  }
}

// It never throws, so that nobody can mistake its failure for one from before the write.
async function write(client, { seen, target, reason }, token) {
  const { key } = seen;
  try {
    // The condition for a deleted key is only "does not exist", which a later delete meets, too.
    await checkUnchanged(client, seen);
    const ifRevision = seen.deleted ? 0 : seen.revision;
    const { bytes, contentType } = target;
    return applied(await client.put(key, bytes, { contentType, ifRevision, reason, token }), seen);
  } catch (error) {
    if (error.problem?.applied) return applied(error.problem.applied, seen);
    if (error.outcome !== "unknown") return notApplied(error);
    const { requestId, requestBase } = error;
    return findOut(client, { key, seen, requestId, requestBase });
  }
}

async function checkUnchanged(client, { key, revision }) {
  if ((await client.meta(key)).revision !== revision) throw new Error(CHANGED);
}

function applied({ version, revision }, seen) {
  let detail = `It was written as v${version}, at revision ${revision}.`;
  if (version > seen.version + 1) {
    detail += " Somebody created and deleted the key just before. Check its history.";
  }
  return { outcome: "applied", detail };
}

function notApplied({ code, message, problem }) {
  const details = {
    revision_mismatch: CHANGED,
    lock_held: `${problem?.holder ?? "Somebody"} holds the lock. Try again when it is free.`,
  };
  return { outcome: "not_applied", code, detail: details[code] ?? message };
}

function unknown(request, why) {
  return { outcome: "unknown", request, detail: `The write may have taken effect. ${why}` };
}
