// Warns of values whose rollout did not succeed. The node says which these are.

import { h } from "../../lib/dom.js";
import { count, time } from "../../lib/format.js";

const MAX_NAMED = 5;

/** @typedef {{key: string, action?: string, failedRollout?: {phase: string, at: string}}} Change */

/**
 * Returns false unless one of the changes of a rollback needs the warning.
 * @param {Change[]} changes
 * @returns {HTMLElement | false}
 */
export function failedValuesNotice(changes) {
  const items = changes.flatMap(({ key, action, failedRollout }) => {
    if (!failedRollout) return [];
    const change = action === "delete" ? "this delete" : "this value";
    const outcome = failedRollout.phase === "superseded"
      ? "was overwritten before its rollout had finished"
      : "was undone in a rollout";
    return [h("li", h("code", key), `: ${change} ${outcome} (${time(failedRollout.at)})`)];
  });
  const more = items.length - MAX_NAMED;
  return items.length > 0 && h("div", { class: "notice danger", role: "alert" },
    h("strong", "This repeats a change whose rollout did not succeed"),
    h("ul", items.slice(0, MAX_NAMED), more > 0 && h("li", `and ${count(more)} more`)),
    h("p", "A rollback has no stages, and nothing undoes it. Only its canary can stop it."));
}
