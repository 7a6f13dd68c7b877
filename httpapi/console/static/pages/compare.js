// The keys in which two environments differ. Each is a stack of layers.

import { confirmDialog } from "../lib/dialog.js";
import { h } from "../lib/dom.js";
import { badge, pageHeader } from "../lib/ui.js";
import { decodeVersion, diffView } from "./keys/value.js";
import { checkLayers, layersForm } from "./layers/form.js";
import { LayersTable, layerLink, typedValue } from "./layers/table.js";
import { differenceOf } from "./layers/types.js";

export function mount(root, context) {
  const { params, rights } = context;
  const [left, right] = [params.getAll("left"), params.getAll("right")];
  root.append(
    pageHeader("Compare", "How two environments differ, without the keys that expire."),
    layersForm("compare", params, { left: "Left", right: "Right" }, "Compare"));
  if (left.length === 0 || right.length === 0) return;
  root.append(checkLayers(left, rights) ?? checkLayers(right, rights) ??
    new LayersTable(context, [...left, ...right], viewOf(left.length)).element);
}

// The first `split` prefixes are the left side.
function viewOf(split) {
  const sidesOf = (keys) => [keys.slice(0, split), keys.slice(split)]
    .map((layers) => layers.findLast((each) => each && !each.leased));
  return {
    title: "Differences",
    columns: ["Left", "Right", "Difference"],
    nothing: "Both sides have the same keys, values and types.",
    includes(keys) {
      const [a, b] = sidesOf(keys);
      return a && b ? differenceOf(a, b) !== "" : Boolean(a ?? b);
    },
    cells({ name, keys }, masked) {
      const [a, b] = sidesOf(keys);
      const side = (listed) => (listed
        ? [typedValue(listed, masked), h("p", { class: "small" }, layerLink(listed, name))]
        : h("span", { class: "muted" }, "No such key"));
      if (!a || !b) return [side(a), side(b), badge(a ? "Only left" : "Only right", "warn")];
      const difference = differenceOf(a, b);
      const onclick = () => showLines(name, a, b, masked);
      const hasDetails = masked
        ? a.contentType !== b.contentType
        : /^(Value|Content)/.test(difference);
      return [side(a), side(b), h("div", { class: "row spread" },
        badge(difference, difference === "Value" ? "accent" : "danger"),
        hasDetails &&
          h("button", { class: "quiet", "aria-label": `Lines of ${name}`, onclick }, "Lines"))];
    },
  };
}

function showLines(name, a, b, masked) {
  const body = [
    h("p", { class: "muted" }, "From ", h("code", a.key), " to ", h("code", b.key)),
    h("div", { class: "card key-value" }, diffView(decodeVersion(a), decodeVersion(b), masked)),
  ];
  confirmDialog({ title: `Differences in ${name}`, wide: true, body });
}
