// Shows a failing service, and the changes that its consumers have taken. Only the node blames one.

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { adviceLines } from "./advice.js";
import { keyLinks, madeBy, reasonOf } from "./parts.js";

/**
 * @typedef {{prefix: string, only: number[]}} Undo
 * @typedef {{prefix: string, revision: number, reason: string, keys: string[], moreKeys?: number,
 *   failing?: number, working?: number, undo?: Undo[], rollout?: {prefix: string}}} Change
 */

/**
 * Adds up the services that fail with the same changes and verdict, so that one bad default is one
 * card. Each sum gets the `advice` about its first cause, the `prefixes` of all, and an `id`.
 * @param {any[]} causes @param {{cause?: number}[]} advice
 */
export function foldCauses(causes, advice) {
  const sums = new Map();
  causes.forEach((cause, i) => {
    const { prefix, found, hidden, undo, noUndo, suspects = [], others = [] } = cause;
    const identify = (change) => [change.revision, change.keys, change.undo];
    const lists = [suspects, others].map((changes) => changes.map(identify));
    const id = JSON.stringify([suspects.length > 0 || prefix, found, hidden, undo, noUndo, lists]);
    const lines = advice.filter((line) => line.cause === i + 1);
    const own = { ...cause, suspects, others, advice: lines, prefixes: new Set([prefix]), id };
    sums.set(id, sums.has(id) ? addCause(sums.get(id), own) : own);
  });
  return [...sums.values()];
}

function addCause(sum, cause) {
  const add = (a, b, ...names) =>
    ({ ...a, ...Object.fromEntries(names.map((name) => [name, (a[name] ?? 0) + (b[name] ?? 0)])) });
  const addList = (name) =>
    sum[name].map((change, i) => add(change, cause[name][i], "failing", "working"));
  const counted = add(sum, cause, "consumers", "crashed", "sick");
  counted.prefixes.add(cause.prefix);
  return { ...counted, suspects: addList("suspects"), others: addList("others") };
}

export function causeTitle(cause) {
  const { found, hidden, prefix, prefixes, consumers, first, suspects } = cause;
  const crashed = countCrashed(cause);
  const one = consumers === 1;
  const who = one ? first.name : plural(consumers, "consumer");
  const haveCrashed = crashed === 1 ? "has crashed" : "have crashed";
  const change = `a change of ${prefix}`;
  const where = prefixes.size > 1 ? `${count(prefixes.size)} folders` : prefix;
  if (found && suspects[0].failing < consumers) {
    return `${who} fail, and ${count(suspects[0].failing)} of them since ${change}`;
  }
  if (isSickness(cause)) {
    const fail = one ? "fails its health check" : "fail their health checks";
    return found ? `${who} ${fail} after ${change}` : `${who} of ${where} ${fail}`;
  }
  if (!found) {
    const fail = one ? "fails" : "fail";
    const some = crashed > 0 ? `${fail}, ${count(crashed)} of them ${haveCrashed}` : fail;
    const verb = crashed === consumers ? haveCrashed : some;
    const why = hidden ? "a possible cause is hidden" : "the cause is not known";
    return `${who} of ${where} ${verb}, and ${why}`;
  }
  if (crashed === 0) return `${who} ${one ? "refuses" : "refuse"} ${change}`;
  if (crashed < consumers) {
    return `${who} fail after ${change}, and ${count(crashed)} of them ${haveCrashed}`;
  }
  if (first.crashes > 1) return `${who} ${one ? "keeps" : "keep"} crashing since ${change}`;
  return `${who} ${haveCrashed} after ${change}`;
}

/**
 * Says whether all consumers of a cause run, and fail their health checks.
 * @param {{sick?: number, consumers: number, crashed?: number, first: {crashes?: number}}} cause
 * @returns {boolean}
 */
export function isSickness(cause) {
  return cause.sick === cause.consumers && countCrashed(cause) === 0;
}

/** @param {{crashed?: number}} cause */
export function countCrashed({ crashed = 0 }) {
  return crashed;
}

/**
 * Says which right shows why a consumer or a rollout has failed, if the user lacks it.
 * @param {{hiddenIn?: string}} failed
 */
export function hiddenReason({ hiddenIn }) {
  return hiddenIn && h("p", `To see why, you need the right “read” on ${hiddenIn}.`);
}

/**
 * Returns the changes and the advice of a sum of foldCauses. The rest is as for adviceLines.
 * @param {any} context @param {any} cause @param {() => unknown} refresh @param {string} [own]
 */
export function causeDetails(context, cause, refresh, own) {
  const { found, hidden, suspects, others, advice } = cause;
  // The advice for one blamed change is its button.
  const isAdvised = suspects.length === 1 && advice.some(({ action }) => action === "rollback");
  const list = (heading, changes, hasButtons) => changes.length > 0 && [
    h("p", heading),
    h("ol", { class: "listed" }, changes.toReversed().map((change) =>
      changeItem(change, hasButtons && undoButtons(context, change, refresh)))),
  ];
  const blamed = suspects.length > 1 ? "Caused by these changes:" : "Caused by this change:";
  return [
    found
      ? list(blamed, suspects, !isAdvised && !cause.rollout)
      : list("The failing consumers have these changes:", [...others, ...suspects], true),
    hidden && h("p", "To see all changes, you need the right “read” on the consumers' layers."),
    adviceLines(context, advice, refresh, own),
    found && list("The failing consumers also have these changes:", others, true),
  ];
}

/** @param {Change} change @param {unknown} buttons */
function changeItem(change, buttons) {
  const { revision, keys = [], moreKeys, failing = 0, working = 0 } = change;
  return h("li", { class: "row spread", "data-key": revision },
    h("div",
      h("p", keyLinks(keys, moreKeys), ": ", reasonOf(change)),
      madeBy(change, ` · ${count(failing)} failing and ${count(working)} working with it`)),
    h("div", { class: "row" }, buttons));
}

/** @param {any} context @param {Change} change @param {() => unknown} refresh */
function undoButtons({ rights, actions }, { keys, undo = [], rollout }, refresh) {
  const button = (prefix, text, act) => {
    if (!rights.can("write", prefix)) {
      return h("p", { class: "muted small" },
        `To undo it, you need the right “write” on ${prefix}.`);
    }
    const label = `${text}: the change of ${keys.join(", ")}`;
    return h("button", { "aria-label": label, onclick: () => act().finally(refresh) }, text);
  };
  if (rollout) return button(rollout.prefix, "Abort its rollout", () => actions.abort(rollout));
  return undo.map(({ prefix, only }) =>
    button(prefix, undo.length > 1 ? `Take back in ${prefix}` : "Take back",
      () => actions.undo(prefix, only)));
}
