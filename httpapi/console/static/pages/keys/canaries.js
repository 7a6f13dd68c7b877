// Says which consumers try which keys first, how they fare, who waits for them, and the ways out.

import { h } from "../../lib/dom.js";
import { count, plural, shellCommand } from "../../lib/format.js";
import { folderLink, hiddenReason, missingWriteRight, undoButtons } from "./causes.js";
import { spreadKey } from "./editor.js";
import { byline, folderOf, keyLink, reasonOf } from "./parts.js";

const MAX_WRITES = 64; // that the node names for one key

/**
 * @typedef {{key: string, writes: number[], released: number, gone?: boolean}} TriedKey
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, second?: boolean,
 *   waiting: number, prefix?: string, revision?: number, restored?: boolean, keys?: TriedKey[],
 *   moreKeys?: number}} Canary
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
function undoAdvice(context, failing, refresh) {
  const keys = keysOf(failing);
  const [{ prefix, moreKeys }] = failing;
  if (keys.length === 0 || failing.some((c) => c.restored)) { // no rollback undoes a restore
    return prefix && h("p", "To find a change to undo, look at the changes of ",
      folderLink(context.rights, prefix), ".");
  }
  const beyond = keys.find(({ gone, writes }) => gone || writes.length >= MAX_WRITES);
  if (beyond) {
    return h("p", "No rollback is advised, because the released value of ",
      keyLink(beyond.key, ""), " is gone, or too many writes ago. Write a correct value.");
  }
  return undoOffer(context, undoOf(keys, prefix, moreKeys), refresh);
}

/** @param {any} context @param {object[]} undo @param {() => unknown} refresh */
export function undoOffer(context, undo, refresh) {
  return [
    h("p", { class: "row offer" }, "A rollback restores the last released values.",
      undoButtons(context, { undo }, refresh)),
    missingWriteRight(context.rights, undo),
  ];
}

/**
 * Returns the rollbacks that take back all writes of some keys. The keys of one folder need no
 * right on the rest of their layer.
 * @param {TriedKey[]} keys @param {string} [layer] @param {number} [moreKeys]
 */
function undoOf(keys, layer, moreKeys) {
  const folders = new Set(keys.map(({ key }) => folderOf(key)));
  const spansFolders = folders.size > 1 || moreKeys;
  if (layer && spansFolders) folders.add(layer);
  const outermostFirst = [...folders].sort();
  const undo = new Map();
  for (const { key, writes } of keys) {
    const prefix = outermostFirst.find((folder) => key.startsWith(folder));
    undo.set(prefix, [...(undo.get(prefix) ?? []), ...writes]);
  }
  return [...undo].map(([prefix, writes]) => ({ prefix, only: [...new Set(writes)] }));
}

/**
 * A write that skips the canary spreads only its own key. So several keys need an accept, because
 * they may work only together.
 * @param {any} context @param {Canary[]} failing @param {() => unknown} refresh
 */
export function forcingAdvice(context, failing, refresh) {
  const keys = new Set(keysOf(failing).map(({ key }) => key));
  const [key] = keys;
  const isOnlyKey = keys.size === 1 && !failing.some((c) => c.moreKeys || c.restored);
  if (isOnlyKey) return spreadOffer(context, key, refresh);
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
