// Says which consumers try a change first, how they fare, who waits for them, and the ways out.

import { h } from "../../lib/dom.js";
import { count, plural, shellCommand } from "../../lib/format.js";
import { folderLink, hiddenReason, missingWriteRight, undoButtons } from "./causes.js";

/**
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, waiting: number,
 *   prefix?: string, revision?: number, restored?: boolean}} Canary
 * @typedef {{consumers: number, name: string, checkFailure: string, hiddenIn?: string}} Checks
 * @typedef {{undo?: object[], rollout?: object}} Cause
 * @typedef {{canaries?: Canary[], failingChecks?: Checks, causes?: Cause[]}} Trials
 */

/**
 * Reports whether a consumer has failed with the newest values, even if it isn't sick yet.
 * @param {Trials} status
 */
export function hasFailingTrial({ canaries = [], failingChecks }) {
  return Boolean(failingChecks) || canaries.some(({ failing }) => failing);
}

/** @param {any} context @param {Trials} status @param {() => unknown} refresh */
export function trialsText(context, { canaries = [], failingChecks, causes = [] }, refresh) {
  const isNamed = canaries.some(({ name, failing }) => failing && name === failingChecks?.name);
  return [
    failingChecks && !isNamed && checksText(failingChecks),
    canaries.map(canaryText),
    failingChecks && hiddenReason(failingChecks),
    undoAdvice(context, canaries, causes, refresh),
    forcingAdvice(canaries),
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
function canaryText({ name, state, failing, failure, waiting, restored }) {
  const verb = { waiting: "is about to try", lost: "has tried" }[state] ?? "tries";
  const trial = `${name} ${verb} ${restored ? "the restored keys" : "the change"} first`;
  const keep = waiting === 1 ? "waits with its" : "wait with their";
  return [
    h("p", failing ? h("strong", `${trial}, and ${failure}`) : `${trial}.`),
    h("p", `${plural(waiting, "other consumer")} ${keep} previous values until it is healthy.`),
  ];
}

/**
 * Leads back from failing canaries, as `rollout status` does. Until the node has looked for a
 * cause, the suspect is the newest write.
 * @param {any} context @param {Canary[]} canaries @param {Cause[]} causes
 * @param {() => unknown} refresh
 */
function undoAdvice(context, canaries, causes, refresh) {
  if (causes.some(({ undo, rollout }) => undo?.length || rollout)) return []; // it has a button
  const failed = canaries.filter(({ failing, prefix }) => failing && prefix);
  const byWrite = new Map(failed.map((canary) => [`${canary.revision} ${canary.prefix}`, canary]));
  return [...byWrite.values()].map(({ state, prefix, revision, restored }) => {
    const isUnclear = causes.length > 0 || state === "refused";
    if (isUnclear || restored) { // no rollback undoes a restore
      return h("p", "To find a change to undo, look at the changes of ",
        folderLink(context.rights, prefix), ".");
    }
    const undo = [{ prefix, only: [revision] }];
    return [
      h("p", { class: "row" }, "If the newest write is bad, take it back.",
        undoButtons(context, { undo }, refresh)),
      missingWriteRight(context.rights, undo),
    ];
  });
}

// Several services can wait for one write, and then one command is enough.
/** @param {Canary[]} canaries */
function forcingAdvice(canaries) {
  const accept = "fencekv rollout accept";
  const commands = canaries.filter(({ failing }) => failing).map(({ prefix, revision }) =>
    (prefix ? shellCommand(`${accept} --revision ${revision}`, prefix) : accept));
  return [...new Set(commands)].map((command) => h("p",
    h("strong", "Accepting gives all consumers the values with which the canary fails."),
    " If you are sure that only that instance is broken, run ",
    h("code", command), command === accept && ", for a folder that you may not read", "."));
}
