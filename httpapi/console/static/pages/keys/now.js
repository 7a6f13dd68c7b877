// The option that gives a write to all consumers at once.

import { h } from "../../lib/dom.js";
import { folderOf } from "./parts.js";

/**
 * Returns the option's `element`, and the checkbox in it. `resource` is the key or the folder that
 * is written. The option is never remembered, so that nobody skips a canary by habit.
 */
export function nowOption(rights, resource, checked = false) {
  const folder = folderOf(resource);
  // Whoever may write the reports of a folder has the right, too.
  const isAllowed =
    rights.can("rollout", folder) || rights.can("write", `rollouts/${folder}@consumers/`);
  const checkbox = h("input",
    { type: "checkbox", name: "now", checked: checked && isAllowed, disabled: !isAllowed });
  const element = h("div",
    h("label", { class: "row" }, checkbox, "Skip the canary"),
    h("p", { class: "muted small" }, isAllowed
      ? "All consumers get this change at once, also past stages. If it is bad, they all fail."
      : "To give this change to all consumers at once, you need the right “rollout” on " +
        `${folder || "the whole store"}.`));
  return { element, checkbox };
}
