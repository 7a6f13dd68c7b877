// Says which consumers try which keys first, how they fare, and who waits for them.

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { hiddenReason } from "./causes.js";
import { keyLinks } from "./parts.js";

/**
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, second?: boolean,
 *   waiting: number, restored?: boolean, keys?: {key: string}[], moreKeys?: number}} Canary
 * @typedef {{consumers: number, name: string, checkFailure: string, hiddenIn?: string}} Checks
 * @typedef {{canaries?: Canary[], failingChecks?: Checks,
 *   counts?: {stillFailing?: number}}} Trials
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

/** @param {Trials} status */
export function trialsText({ canaries = [], failingChecks, counts }) {
  const isNamed = canaries.some(({ name, failing }) => failing && name === failingChecks?.name);
  // If some of those that wait fail too, the counts say so, and waiting is no comfort.
  const namesWaiting = !counts?.stillFailing;
  return [
    failingChecks && !isNamed && checksText(failingChecks),
    canaries.map((canary) => [canaryText(canary), namesWaiting && waitingText(canary)]),
    hiddenReason(failingChecks ?? {}),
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
function canaryText({ name, state, failing, failure, second, restored, keys = [], moreKeys }) {
  const verb = { waiting: "is about to try", lost: "has tried" }[state] ?? "tries";
  const first = restored ? "the restored keys first" : "the change first";
  const trial = `${name} ${verb} ${second ? "later writes without the failed writes" : first}`;
  return [
    h("p", failing ? h("strong", `${trial}, and ${failure}`) : `${trial}.`),
    keys.length > 0 && h("p", keys.length > 1 ? "Keys: " : "Key: ",
      keyLinks(keys.map(({ key }) => key), moreKeys)),
  ];
}

/** @param {Canary} canary */
function waitingText({ waiting }) {
  const keep = waiting === 1 ? "waits with its" : "wait with their";
  return waiting > 0 && h("p", `${plural(waiting, "other consumer")} ${keep} previous values.`);
}
