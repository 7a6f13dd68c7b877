// Says in words why the store refused a request, and what became of one.

import { whyLate } from "../../lib/decisions.js";
import { shortNumber } from "../../lib/format.js";

export const TONES = { applied: "ok", not_applied: "danger", unknown: "warn" };

const REASONS = {
  stale_owner: (d) => `Token ${shortNumber(d.token)} came too late: ${whyLate(d)}.`,
  token_retired: (d) =>
    `The lock with token ${d.token} was released or its lease expired with a key or over a day ago.`,
  token_required: () => "The key is fenced, and the write had no token.",
  token_not_issued: (d) => `Token ${d.token} was not issued for this key, or ended long ago.`,
  token_not_yours: (d) => `Token ${d.token} belongs to another principal.`,
  revision_mismatch: (d) =>
    d.currentRevision
      ? `The key was at revision ${d.currentRevision}, which the request did not expect.`
      : "The key was not in the state that the request expected.",
  key_not_found: () => "The key did not exist.",
  sequence_gap: () => "The write skipped a sequence number.",
  sequence_passed: () => "A later sequence number was applied already.",
  request_mismatch: () => "The request ID was already used for a different operation.",
  request_sealed: () => "Somebody had sealed the request ID.",
  request_expired: () => "The request was first sent too long ago.",
  lock_held: (d) => (d.holder ? `${d.holder} held the lock.` : "The lock was not free."),
  lock_changed: () => "The revoke named a token that was not the newest one.",
  lock_not_found: () => "No lock covered the resource.",
  not_holder: () => "The lease had ended, or belonged to somebody else.",
  limit_exceeded: (d) => `The store was at a limit${d.limit ? ` (${d.limit})` : ""}.`,
  schema_changed: () => "The schema changed while the value was checked.",
  forbidden: () => "The sender did not have the right to do this.",
  unauthenticated: () => "The credential was unknown, expired or revoked.",
};

export function whyRefused(d) {
  // The node leaves out the facts if a transaction failed on a key that the user may not read.
  const hidden = !d.token && /^(stale_|token_(retired|not))/.test(d.code);
  const reason = (!hidden && REASONS[d.code]?.(d)) || `The store responded with ${d.code}.`;
  if (d.applied) return `${reason} An earlier copy was applied at revision ${d.applied.revision}.`;
  if (d.horizon) return `${reason} An earlier copy may have been applied.`;
  return reason;
}

/** Names the holder of the lock and the principal, as far as they are known. */
export function senderName({ holder, author }) {
  const principal = author === "anonymous" ? "" : author;
  if (holder && principal && holder !== principal) return `${holder} (as ${principal})`;
  return holder || principal || "";
}

/**
 * Returns {outcome, headline, detail} from what is known about a request ID:
 *   record     the store's record of the request, which is kept for minutes
 *   version    the version in the key's history that has this ID
 *   decisions  the decisions that have this ID, the newest first
 * Only a record can prove that a request was not applied. A refusal is about one attempt.
 */
export function describeRequest({ record, version, decisions }) {
  if (record?.state === "applied") {
    const result = applied({ ...(version?.revision === record.revision && version), ...record });
    if (decisions.some((d) => d.code === "request_mismatch")) {
      result.detail += " A different request with the same ID was refused.";
    }
    return result;
  }
  const proof =
    version ??
    decisions.find((d) => d.outcome === "applied" && d.op !== "seal") ??
    decisions.find((d) => d.applied)?.applied;
  if (proof) {
    const result = applied(proof);
    if (record) result.detail += ` The ID was used again later, and is now ${record.state}.`;
    return result;
  }
  switch (record?.state) {
    case "refused":
      return words("not_applied", "Not applied: the store refused it", whyRefused(record));
    case "sealed":
      return words("not_applied", "Not applied: it was sealed", "It can no longer take effect.");
    case "waiting":
      return words("unknown", "Still waiting", `${record.holder} is in the queue for the lock.`);
    case "unknown":
      return words("unknown", "Unknown: it was sealed too late to tell",
        "It can no longer take effect, but it may have been applied and forgotten before.");
  }
  const refusal = decisions.find((d) => d.outcome === "refused");
  if (refusal) {
    return words("unknown", "An attempt was refused",
      `${whyRefused(refusal)} Whether another attempt with this ID took effect is unknown.`);
  }
  return words("unknown", "Unknown: there is no record of this request",
    "It may have been applied and forgotten, or may still be on its way. " +
      "Check the ID and the key, or read the data.");
}

function applied(facts) {
  // The holder in a revoke is who lost the lock.
  const sender = senderName(facts.op === "revoke" ? { author: facts.author } : facts);
  const token = facts.token ? ` with token ${facts.token}` : "";
  const what = facts.version
    ? `It made v${facts.version} of the key`
    : `The operation was ${facts.op ?? "a write"}`;
  const headline = `Applied at revision ${facts.revision}${sender && `, by ${sender}`}`;
  return words("applied", headline, `${what}${token}.`);
}

function words(outcome, headline, detail) {
  return { outcome, headline, detail };
}
