// Says which consumers try a change first, how they fare, and who waits for them.

import { h } from "../../lib/dom.js";
import { count, plural, shellCommand } from "../../lib/format.js";
import { hiddenReason } from "./causes.js";

/**
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, waiting: number,
 *   prefix?: string, revision?: number, restored?: boolean}} Canary
 * @typedef {{consumers: number, name: string, checkFailure: string, hiddenIn?: string}} Checks
 * @typedef {{canaries?: Canary[], failingChecks?: Checks}} Trials
 */

/**
 * Reports whether a consumer has failed with the newest values, even if it isn't sick yet.
 * @param {Trials} status
 */
export function hasFailingTrial({ canaries = [], failingChecks }) {
  return Boolean(failingChecks) || canaries.some(({ failing }) => failing);
}

/** @param {Trials} status */
export function trialsText({ canaries = [], failingChecks }) {
  const isNamed = canaries.some(({ name, failing }) => failing && name === failingChecks?.name);
  return [
    failingChecks && !isNamed && checksText(failingChecks),
    canaries.map(canaryText),
    failingChecks && hiddenReason(failingChecks),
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

// Several services can wait for one write, and then one command is enough.
/** @param {Canary[]} canaries */
function forcingAdvice(canaries) {
  const accept = "fencekv rollout accept";
  const commands = canaries.filter(({ failing }) => failing).map(({ prefix, revision }) =>
    (prefix ? shellCommand(`${accept} --revision ${revision}`, prefix) : accept));
  return [...new Set(commands)].map((command) => h("p",
    "If the values are good and only that instance is broken, give them to all with ",
    h("code", command), command === accept && ", for a folder that you may not read", "."));
}
