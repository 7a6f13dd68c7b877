// Shows what the rollback of a key or a tree would change, and asks for the reason.

import { confirmDialog, mayOpenDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { covers } from "../../lib/rights.js";
import { failedValuesNotice } from "./failedvalues.js";
import { nowOption } from "./now.js";
import { authorOf, reasonOf, verdict } from "./parts.js";
import { showResult } from "./result.js";
import { goneNotice, planDiff, treeDiff } from "./treediff.js";
import { diffView, maskedKeys, readVersion } from "./value.js";
import { applyChange, checkReason, keyChange } from "./write.js";

const MAX_UNDONE = 5;
const QUOTAS = ["quota_bytes", "quota_keys"];
const UNFINISHED = "The rollback may have stopped after a part of the keys. " +
  "Check the history, and roll back the same change again to finish it.";

/** `seen` is the entry on screen. Live updates don't change what the dialog acts on. */
export function offerRollback(context, seen, version) {
  const { client } = context;
  const { key } = seen;
  return offer(context, key, async () => {
    const [current, target, fenced, masked, { failedRollouts }] = await Promise.all([
      readVersion(client, key, seen),
      readVersion(client, key, version),
      client.fenced(key),
      maskedKeys(client, [key]),
      client.meta(key), // a rollout can end without a write of this key
    ]);
    return {
      title: `Roll back to v${target.version}?`,
      warning: failedValuesNotice([{ key, failedRollout: failedRollouts?.[target.version] }]),
      body: [
        h("p", `This writes the value of v${target.version} to `, h("code", key),
          ` as a new version, if the key is still at v${seen.version}.`,
          fenced && " The key is fenced, so the console takes its lock for the write."),
        (seen.lock || seen.leased) && h("p", { class: "notice warn" },
          "The value will not expire with a lease. It stays until somebody deletes it."),
        h("div", { class: "card key-value" }, diffView(current, target, masked.has(key))),
      ],
      change: (text, now) => keyUndo(client, key,
        { seen, target, now, reason: `rollback to v${target.version}: ${text}` }),
    };
  });
}

// It is an ordinary write. Only if a quota refuses that, it asks for the room that an undo may use.
function keyUndo(client, key, { seen, target, reason, now }) {
  // Without a kind, the key would keep its current one. "?" says that there is none.
  // It would also keep a guessed type, despite a content type that libraries send unasked.
  const keepsGuess = !seen.deleted && !seen.contentType &&
    /^(text\/plain.*charset=|application\/octet-stream)/i.test(target.contentType ?? "");
  const kind = target.kind || (seen.kind || keepsGuess ? "?" : undefined);
  const change = keyChange(client, key, { seen, target, reason, kind, now });
  const send = (token) => change.send(token).catch(async (refusal) => {
    if (refusal.outcome === "unknown" || !QUOTAS.includes(refusal.problem?.limit)) throw refusal;
    const ifRevision = seen.deleted ? 0 : seen.revision;
    const { bytes: value, contentType } = target;
    const op = { op: "put", key, value, contentType, kind, ifRevision };
    const undo = { resource: key, tokens: token && [token], ops: [op], rollback: true };
    const done = await client.txn(undo, { reason, now });
    return { ...done, version: done.versions[0] };
  });
  return { ...change, send };
}

/**
 * Offers to return a tree to the revision `to`, which undoes all later changes. With `wholeLast`,
 * the store must confirm that its last change can be undone with all its parts.
 */
export function offerTreeRollback(context, prefix, to, wholeLast = false) {
  const { client } = context;
  return offerPlan(context, prefix, { to }, {
    check: () => wholeLast && client.checkRollback(prefix),
    async explain({ storeRevision: seen }) {
      const range = { prefix, after: to, before: seen + 1, limit: MAX_UNDONE };
      return Promise.all([
        client.read("/v1/history", range).then(undoneList),
        treeDiff(client, prefix, seen, to),
      ]);
    },
  });
}

/** Offers to undo just the changes of the revisions in `only`. */
export function offerTreeUndo(context, prefix, only) {
  return offerPlan(context, prefix, { only }, {
    explain: async ({ keys }) => [
      h("p", { class: "notice" },
        "It takes back only what is shown below. All other changes stay."),
      await planDiff(context.client, prefix, keys),
    ],
  });
}

// `check` may throw a refusal before the plan is made. `explain` shows what a plan undoes.
function offerPlan(context, prefix, target, /** @type {any} */ { check, explain }) {
  const { client } = context;
  return offer(context, prefix, async () => {
    const impossible = (body) => ({ title: "This can't be rolled back", body });
    let plan;
    try {
      await check?.();
      plan = await client.checkRollback(prefix, target);
    } catch (/** @type {any} */ error) {
      if (error.code === "compacted") return impossible(goneNotice(error, prefix));
      if (["limit_exceeded", "invalid_request", "revision_mismatch"].includes(error.code)) {
        return impossible(verdict([error.problem]));
      }
      throw error;
    }
    if (plan.keys.length === 0) {
      const body = h("p", "The keys have the same values as before that change.");
      return { title: "Nothing to roll back", body };
    }
    const [effect, fenced] =
      await Promise.all([explain(plan), isTreeFenced(client, prefix, plan.keys)]);
    const steps = plan.parts > 1 ? `${plan.parts} transactions` : "one transaction";
    const body = [
      h("p", `This changes ${plural(plan.keys.length, "key")} in ${steps}, `,
        "unless the folder changes meanwhile.",
        plan.parts > 1 && " Readers can see a part of them.",
        plan.resumes && " It finishes a rollback that was interrupted.",
        fenced && " The console takes the folder's lock for the write."),
      ...effect,
      verdict(plan.refusals),
    ];
    if (plan.refusals.length > 0) return impossible(body.slice(1));
    const change = (reason, now) => treeChange(client, prefix, target, plan, { reason, now });
    return { title: `Roll back ${prefix}?`, warning: failedValuesNotice(plan.keys), body, change };
  });
}

// `prepare` returns {title, warning, body, change(reason, now)}.
// Without `change`, the dialog only explains.
async function offer(context, resource, prepare) {
  const { client, rights, signal, showError } = context;
  let question;
  try {
    question = await prepare();
    showError();
  } catch (/** @type {any} */ error) {
    showError(error);
    scrollTo(0, 0);
    return;
  }
  if (!mayOpenDialog(signal)) return;

  const { title, warning, body, change } = question;
  const now = nowOption(rights, resource);
  let result; // a promise, because the dialog can be closed while the write is on its way
  await confirmDialog({
    title,
    body: [warning, body],
    wide: true,
    danger: Boolean(warning),
    confirm: change && (warning ? "Roll back anyway" : "Roll back"),
    reason: change && "required",
    option: change && now.element,
    async action(text) {
      result = applyChange(client, change(text, now.checkbox.checked));
      const { code, detail } = await result;
      if (code !== "forbidden") return;
      result = undefined; // the dialog stays open, and keeps the reason
      throw new Error(detail);
    },
  });
  if (result) showResult(context, "rollback", await result);
}

function undoneList({ changes, next }) {
  const number = `${next ? "more than " : ""}${count(changes.length)}`;
  return h("div", { class: changes.length > 1 ? "notice warn" : "notice" },
    h("strong", changes.length > 1 ? `It undoes ${number} changes` : "It undoes this change"),
    h("ul", changes.map((change) => h("li", reasonOf(change), ` (${authorOf(change)})`))));
}

function treeChange(client, prefix, target, { keys, parts, storeRevision: seen }, options) {
  checkReason(options.reason);
  const changesSince = async (limit) =>
    (await client.read("/v1/history", { prefix, after: seen, limit })).changes;
  return {
    resource: prefix,
    unfinished: parts > 1 && UNFINISHED,
    isFenced: () => isTreeFenced(client, prefix, keys),
    isUnchanged: async () => (await changesSince(1)).length === 0,
    send: (token) => client.rollback(prefix,
      { ...target, ifUnchangedSince: seen, tokens: token && [token] }, options),
    findVersion: async (id) => (await changesSince(100)).find((c) => c.requestId === id),
    describe: ({ revision }) => `It changed ${plural(keys.length, "key")} at revision ${revision}.`,
  };
}

// A lock fences the whole tree from then on, so it is taken only if one of the keys needs it.
async function isTreeFenced(client, prefix, keys) {
  try {
    await client.getLock(prefix);
    return true;
  } catch (/** @type {any} */ error) {
    if (error.code !== "lock_not_found") throw error;
  }
  const { locks } = await client.listLocks({ prefix, all: true, limit: 1000 });
  return locks.some(({ resource }) => keys.some(({ key }) => covers(resource, key)));
}
