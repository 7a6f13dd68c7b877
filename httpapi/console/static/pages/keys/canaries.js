// Says which consumers try which keys first, how they fare, and who waits for them.

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { hiddenReason } from "./causes.js";
import { madeBy, keyLink, reasonOf } from "./parts.js";

/**
 * @typedef {{key: string, writes: number[]}} TriedKey
 * @typedef {{name: string, state: string, failing?: boolean, failure?: string, second?: boolean,
 *   waiting: number, restored?: boolean, keys?: TriedKey[], moreKeys?: number}} Canary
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

/** @param {Trials} status */
export function trialsText(status) {
  const { canaries = [], failingChecks, change } = status;
  const causes = (status.causes ?? []).filter((cause) => isAboutCanary(cause, canaries));
  const changes = [...causes.flatMap(({ suspects = [] }) => suspects), ...(change ? [change] : [])];
  const isNamed = canaries.some(({ name, failing }) => failing && name === failingChecks?.name);
  const failed = canaries.filter(hasFailed);
  return [
    failingChecks && !isNamed && checksText(failingChecks),
    canaries.map(canaryText),
    hiddenReason(failingChecks ?? causes[0]?.first ?? {}),
    triedAmong(changes, failed).map((tried) =>
      h("div", h("p", "Failed change: ", reasonOf(tried)), madeBy(tried))),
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
  const trial = `${name} ${verb} ${second ? "later writes without the failed writes" : first}`;
  const keep = waiting === 1 ? "waits with its" : "wait with their";
  return [
    h("p", failing ? h("strong", `${trial}, and ${failure}`) : `${trial}.`),
    keys.length > 0 && h("p", keys.length > 1 ? "Keys: " : "Key: ",
      keys.map(({ key }, i) => [i > 0 && ", ", keyLink(key, "")]),
      moreKeys && ` and ${count(moreKeys)} more`),
    waiting > 0 && h("p", `${plural(waiting, "other consumer")} ${keep} previous values.`),
  ];
}

/** @param {Change[]} changes @param {Canary[]} canaries */
function triedAmong(changes, canaries) {
  const writes = new Set(canaries.flatMap(({ keys = [] }) => keys).flatMap((key) => key.writes));
  return changes.filter(({ revision }) => writes.delete(revision)); // so each is named once
}
