// The values that a service gets from its layers, and the layer that each comes from.

import { h } from "../lib/dom.js";
import { href } from "../lib/router.js";
import { pageHeader } from "../lib/ui.js";
import { checkLayers, layersForm } from "./layers/form.js";
import { LayersTable, layerLink, typedValue } from "./layers/table.js";

const VIEW = {
  title: "Values",
  columns: ["Value", "From", "Overrides"],
  nothing: "There are no keys here.",
  includes: () => true,
  cells({ name, keys }, masked) {
    const [winner, ...overridden] = keys.filter(Boolean).reverse();
    return [
      typedValue(winner, masked),
      layerLink(winner, name),
      overridden.map((each) => h("p", layerLink(each, name), " ", typedValue(each, masked))),
    ];
  },
};

export function mount(root, context) {
  const { params, rights } = context;
  const prefixes = params.getAll("prefix");
  root.append(
    pageHeader("Merged values", "What a service gets from its layers.",
      h("a", { class: "button", href: href("compare", { left: prefixes }) }, "Compare")),
    layersForm("merged", params, { prefix: "Layers" }, "Merge"));
  if (prefixes.length === 0) return;
  root.append(checkLayers(prefixes, rights) ?? new LayersTable(context, prefixes, VIEW).element);
}
