// What a draft would do to a key, and how the editor shows that.

import { h } from "../../lib/dom.js";
import { duration, plural } from "../../lib/format.js";
import { reveal, revealName } from "../../lib/reveal.js";
import { authorOf, reasonOf, verdict } from "./parts.js";
import { diffView, note, valueView, willBeMasked } from "./value.js";
import { afterWrite, kindFor, typeOfVersion, typeWarning } from "./valuetype.js";

const HIDDEN_HERE = "Only this dialog hides the value.";
const WILL_SHOW = "After the save, the console and plans show this value to all who may read the " +
  "key. To hide it, use a folder named secrets/, or mark the key as writeOnly in a schema.";
const WILL_HIDE = "After the save, the console hides this value, because it looks like a " +
  "password or contains one.";

/**
 * Asks the store what would happen if `target` replaced `seen`, the current version. The result has
 * the fields that keyChange needs, and:
 *
 *   after       the version that the store would have
 *   masked      the review must not show the values
 *   willMask    views will hide them after the save
 *   fenced      the write takes the key's lock
 *   endsExpiry  the key had a TTL or a lease, and will be permanent
 *   refusals    why the write would fail
 */
export async function reviewOf(context, draft, seen, target) {
  const { client, rights } = context;
  const { key } = draft;
  const kind = kindFor(seen, target);
  const masked = draft.isHidden;
  const willMask = target.deleted ? masked : await willBeMasked(context, key, target.bytes);
  const common = { key, seen, masked, willMask };
  const expires = seen.leased && !seen.deleted;
  if (expires && !target.deleted && !draft.isPermanent) {
    // A put with a TTL has no kind, but a content type also makes a string.
    const contentType = target.contentType || (kind?.startsWith("string") ? "text/plain" : "");
    const after = { ...target, contentType };
    const detail = "To keep the key's expiry, you need the right “lock” on it. " +
      "Or go back and make the key permanent.";
    const refusals = rights.can("lock", key) ? [] : [{ detail }];
    return { ...common, target: after, after, keepsExpiry: true, refusals };
  }
  const op = target.deleted
    ? { op: "delete", key }
    : { op: "put", key, value: target.bytes, contentType: target.contentType || undefined, kind };
  const [refusals, fenced] =
    await Promise.all([client.checkTxn({ resource: key, ops: [op] }), client.fenced(key)]);
  if (fenced && !rights.can("lock", key)) {
    refusals.push({ detail: "The key is fenced, and you lack the right “lock” on it." });
  }
  // The key may also have expired while the user was writing.
  const hadExpiry = seen.leased || draft.seen.leased;
  const endsExpiry = hadExpiry && !target.deleted;
  const after = afterWrite(seen, target, kind);
  return { ...common, target, kind, after, fenced, endsExpiry, refusals };
}

/** With `now`, even the same value has an effect, because it may still wait for a canary. */
export function maySave({ refusals, seen, target, kind, masked, endsExpiry }, now) {
  if (refusals.length > 0) return false;
  if (now && !target.deleted) return true;
  const changesKind = kind !== undefined && kind !== seen.kind;
  const isGuess = masked && target.typed; // a disabled button would tell that it is right
  return isGuess || changesKind || endsExpiry || !isSame(seen, target);
}

function isSame(a, b) {
  if (a.deleted || b.deleted) return a.deleted === b.deleted;
  return (a.contentType ?? "") === b.contentType && a.bytes.length === b.bytes.length &&
    a.bytes.every((byte, i) => byte === b.bytes[i]);
}

export function conflictView({ before, current, masked }) {
  const verb = current.deleted ? "deleted" : "changed";
  const who = current.revision ? authorOf(current) : "Somebody";
  return [
    h("div", { class: "notice warn", role: "alert" },
      h("strong", before ? `${who} has ${verb} this key meanwhile` : "This key exists already"),
      h("p", reasonOf(current))),
    before && diffCard("Their change", diffView(before, current, masked)),
  ];
}

export function effectView(review, conflict) {
  const { key, seen, after, masked, willMask, fenced, keepsExpiry, endsExpiry, refusals } = review;
  const title = `Your change of ${revealName(key)}${conflict ? ", which replaces theirs" : ""}`;
  const isNew = seen.revision === 0;
  const warnings = [
    isNew && reveal(key) !== key && "The name has an invisible character, which programs get too.",
    masked && !willMask && WILL_SHOW,
    typeWarning(after, review.kind) || unseenWarning(review),
    endsExpiry && "The key will be permanent. It stays until somebody deletes it.",
  ];
  const passes = refusals.length === 0;
  // The same value can be saved to skip its canary, and then its diff shows nothing.
  const value = () => (masked ? outline(after) : isSame(seen, after) && valueView(after, false));
  const diff = diffView(seen, after, masked, willMask ? undefined : HIDDEN_HERE);
  return [
    diffCard(title, [diff, !after.deleted && value(), willMask && !masked && note(WILL_HIDE)]),
    warnings.filter(Boolean).map((text) => h("p", { class: "notice warn", role: "alert" }, text)),
    // The store has no dry run of a put with a TTL.
    keepsExpiry && passes ? expiryNotice(seen) : verdict(refusals),
    fenced && passes &&
      h("p", { class: "muted" }, "The key is fenced, so the console takes its lock for the write."),
  ];
}

// Describes a hidden value without giving it away.
function outline(version) {
  const { text } = version;
  if (text === null) return note("The new value is binary.");
  if (text === "") return note("The new value is empty.");
  const lines = plural(text.replace(/\n$/, "").split("\n").length, "line");
  return note(`The new value has the type ${typeOfVersion(version)}, and ${lines}.`);
}

// Names the characters that are new, and that the diff doesn't show. Or it returns "".
function unseenWarning({ seen, after, masked }) {
  const hasNew = (test) => test(after.text ?? "") && (masked || !test(seen.text ?? ""));
  const isPaddedLine = (text) => text !== text.trim() && !text.trim().includes("\n");
  if (typeOfVersion(after) === "string" && hasNew(isPaddedLine)) {
    return "The value begins or ends with a space or a line break, which programs get too.";
  }
  const hasInvisible = (text) => text.split(/\r?\n/).some((line) => reveal(line) !== line);
  return masked && hasNew(hasInvisible) ? "The value contains an invisible character." : "";
}

function expiryNotice({ remainingMs = 0 }) {
  return h("p", { class: "notice" }, `The key will still expire, in ${duration(remainingMs)}.`);
}

function diffCard(title, diff) {
  return h("div", { class: "card key-value" },
    h("div", { class: "card-header" }, h("h3", title)), diff);
}
