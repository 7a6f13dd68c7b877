// Says which consumers try which keys first, how they fare, who waits for them, and the ways out.

import { h } from "../../lib/dom.js";
import { count, plural, shellCommand } from "../../lib/format.js";
import { folderLink, hiddenReason, missingWriteRight, undoButtons } from "./causes.js";
import { spreadKey } from "./editor.js";
import { byline, keyLink, reasonOf } from "./parts.js";

/**
 * @typedef {{key: string, writes: number[], deleted?: boolean}} TriedKey
 * @typedef {{key: string, version: number, gone?: boolean}} KeyUndo
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, second?: boolean,
 *   waiting: number, prefix?: string, revision?: number, restored?: boolean, keys?: TriedKey[],
 *   moreKeys?: number, undo?: {prefix: string, only: number[]}[], undoKeys?: KeyUndo[],
 *   moreUndoKeys?: number, noUndo?: string}} Canary
 * @typedef {{consumers: number, name: string, checkFailure: string, hiddenIn?: string}} Checks
 * @typedef {{revision: number, reason: string}} Change
 * @typedef {{first: {name: string, hiddenIn?: string}, consumers: number, suspects?: Change[],
 *   rollout?: object}} Cause
 * @typedef {{canaries?: Canary[], failingChecks?: Checks, causes?: Cause[],
 *   change?: Change}} Trials
 */

/**
 * Reports whether a consumer has failed with the newest values, even if it isn't sick yet.
 * @param {Trials} status
 */
export function hasFailingTrial({ canaries = [], failingChecks }) {
  return Boolean(failingChecks) || canaries.some(({ failing }) => failing);
}

/** Reports whether a canary has refused its keys, is sick, or has ended. @param {Canary} canary */
export function hasFailed({ state }) {
  return state === "refused" || state === "lost";
}

/**
 * Reports whether a cause is only another account of a canary's failure. It is then not shown,
 * because it infers from reports what the canary's record knows.
 * @param {Cause} cause @param {Canary[]} [canaries]
 */
export function isAboutCanary({ first, consumers, suspects = [], rollout }, canaries = []) {
  if (rollout) return false;
  const failed = canaries.filter(hasFailed);
  const isOnlyCanaries = consumers <= failed.length && failed.some((c) => c.name === first.name);
  return isOnlyCanaries || triedAmong(suspects, failed).length > 0;
}

/** @param {any} context @param {Trials} status @param {() => unknown} refresh */
export function trialsText(context, status, refresh) {
  const { canaries = [], failingChecks, change } = status;
  const causes = (status.causes ?? []).filter((cause) => isAboutCanary(cause, canaries));
  const changes = [...causes.flatMap(({ suspects = [] }) => suspects), ...(change ? [change] : [])];
  const isNamed = canaries.some(({ name, failing }) => failing && name === failingChecks?.name);
  const failed = canaries.filter(hasFailed);
  // A second canary whose first checks fail may only be warming up, with somebody's harmless write.
  const blamed = failed.length > 0 ? failed : canaries.filter((c) => c.failing && !c.second);
  return [
    failingChecks && !isNamed && checksText(failingChecks),
    canaries.map(canaryText),
    hiddenReason(failingChecks ?? causes[0]?.first ?? {}),
    triedAmong(changes, failed).map((tried) =>
      h("div", h("p", "Failed change: ", reasonOf(tried)), byline(tried))),
    blamed.length > 0 && undoAdvice(context, blamed, refresh),
    forcingAdvice(context, blamed, refresh),
  ];
}

/** @param {Checks} checks */
function checksText({ consumers, name, checkFailure }) {
  const who = consumers === 1 ? name : `${name} and ${count(consumers - 1)} more`;
  const verb = consumers === 1 ? "has not passed its" : "have not passed their";
  const failure = `${who} ${verb} health check with the new values yet: `;
  return h("p", h("strong", failure), checkFailure);
}

/** @param {Canary} canary */
function canaryText(canary) {
  const { name, state, failing, failure, second, waiting, restored, keys = [], moreKeys } = canary;
  const verb = { waiting: "is about to try", lost: "has tried" }[state] ?? "tries";
  const first = restored ? "the restored keys first" : "the change first";
  const trial = `${name} ${verb} ${second ? "later writes without the failed ones" : first}`;
  const keep = waiting === 1 ? "waits with its" : "wait with their";
  return [
    h("p", failing ? h("strong", `${trial}, and ${failure}`) : `${trial}.`),
    keys.length > 0 && h("p", keys.length > 1 ? "Keys: " : "Key: ",
      keys.map(({ key }, i) => [i > 0 && ", ", keyLink(key, "")]),
      moreKeys && ` and ${count(moreKeys)} more`),
    h("p",
      waiting > 0 && `${plural(waiting, "other consumer")} ${keep} previous values. `,
      state === "lost" && "After 30 seconds, a process that starts later can take its place."),
  ];
}

/**
 * Leads from failing canaries back to the released values, as `rollout status` does.
 * @param {any} context @param {Canary[]} failing @param {() => unknown} refresh
 */
export function undoAdvice(context, failing, refresh) {
  const undo = distinct(failing.flatMap((c) => c.undo ?? []));
  const keys = distinct(failing.flatMap((c) => c.undoKeys ?? []));
  const more = Math.max(...failing.map((c) => c.moreUndoKeys ?? 0));
  const unadvised = failing.filter((c) => c.moreUndoKeys || !(c.undo ?? c.undoKeys));
  return [
    undo.length > 0 && h("p", { class: "row offer" },
      "A rollback restores the last released values.", undoButtons(context, { undo }, refresh)),
    missingWriteRight(context.rights, undo),
    keys.length > 0 && [
      h("p", "No rollback of a folder restores just the released values. Take back each key:"),
      h("ul", keys.map(keyUndoText), more > 0 && h("li", `${count(more)} more will follow here.`)),
    ],
    distinct(failing.flatMap((c) => c.noUndo ?? []))
      .map((why) => h("p", `No rollback is advised, because ${why}.`)),
    distinct(unadvised.flatMap((c) => c.prefix ?? [])).map((prefix) => h("p",
      "To find a change to undo, look at the changes of ",
      folderLink(context.rights, prefix), ".")),
  ];
}

/** @param {KeyUndo} undo */
function keyUndoText({ key, version, gone }) {
  const link = keyLink(key, "");
  if (gone) return h("li", "Write a correct value to ", link, ". Its released one is gone.");
  if (version === 0) return h("li", "Delete ", link, ".");
  return h("li", "Roll ", link, ` back to v${version}.`);
}

/** Canaries whose writes belong together repeat the same advice. @param {any[]} items */
function distinct(items) {
  return [...new Map(items.map((item) => [JSON.stringify(item), item])).values()];
}

/**
 * A write that skips the canary spreads only its own key. So several keys need an accept, because
 * they may work only together. So does a delete, which can't be repeated.
 * @param {any} context @param {Canary[]} failing @param {() => unknown} refresh
 */
export function forcingAdvice(context, failing, refresh) {
  const keys = new Set(keysOf(failing).map(({ key }) => key));
  const [key] = keys;
  const isOnlyKey = keys.size === 1 && !failing.some((c) => c.moreKeys || c.restored);
  const isDeleted = keysOf(failing).some(({ deleted }) => deleted);
  if (isOnlyKey && !isDeleted) return spreadOffer(context, key, refresh);
  const accept = "fencekv rollout accept";
  const commands = failing.map(({ prefix, revision }) =>
    (prefix ? shellCommand(`${accept} --revision ${revision}`, prefix) : accept));
  return [...new Set(commands)].map((command) => h("p",
    h("strong", "Accepting gives all consumers the values with which the canary fails."),
    " If you are sure that only that instance is broken, run ",
    h("code", command), command === accept && ", for a folder that you may not read", "."));
}

/** @param {any} context @param {string} key @param {() => unknown} refresh */
export function spreadOffer(context, key, refresh) {
  const onclick = () => spreadKey(context, key).finally(refresh);
  return context.rights.can("write", key) && h("p", { class: "row offer" },
    "If you are sure that the value is good, give it to all.",
    h("button", { onclick }, "Skip the canary"));
}

/** @param {Change[]} changes @param {Canary[]} canaries */
function triedAmong(changes, canaries) {
  const writes = new Set(keysOf(canaries).flatMap((key) => key.writes));
  return changes.filter(({ revision }) => writes.delete(revision)); // so each is named once
}

/** @param {Canary[]} canaries */
function keysOf(canaries) {
  return canaries.flatMap(({ keys = [] }) => keys);
}
