// Hides the keys and locks that fencekv keeps for itself, until the user asks for them.

import { h } from "./dom.js";

const PREFIXES = ["_points/", "_uploads/", "rollouts/"];
let shown = false;

/** Whoever opens or types an internal prefix has asked for it. Pass that as `asked`. */
export function isHidden(name = "", asked = "") {
  return hiddenPrefix(name, asked) !== undefined;
}

/** Returns the cursor of a list, moved past the hidden names that follow it. */
export function skipHidden(cursor, asked = "") {
  const prefix = cursor && hiddenPrefix(cursor, asked);
  const end = `${prefix}\u{10FFFF}`;
  return prefix && !cursor.startsWith(end) ? end : cursor;
}

export function internalSwitch(onSwitch) {
  const onchange = ({ target }) => {
    shown = target.checked;
    onSwitch();
  };
  return h("label", { class: "row muted" },
    h("input", { type: "checkbox", id: "internal", checked: shown, onchange }),
    "Show internal keys and locks");
}

function hiddenPrefix(name, asked) {
  return PREFIXES.find((prefix) => !shown && name.startsWith(prefix) && !asked.startsWith(prefix));
}
