// Asks for stacks of layers, and keeps them in the address.

import { h } from "../../lib/dom.js";
import { navigate } from "../../lib/router.js";
import { emptyState, field } from "../../lib/ui.js";

const MAX_LAYERS = 10;

/** `labels` has the label of each field, by the name of its parameter. */
export function layersForm(page, params, labels, action) {
  const fields = Object.entries(labels).map(([name, label]) => {
    const plain = { autocapitalize: "off", spellcheck: "false" };
    const input = h("textarea", { name, class: "mono", rows: 3, required: true, ...plain });
    input.value = params.getAll(name).join("\n");
    return field(label, input);
  });
  const onsubmit = (event) => {
    event.preventDefault();
    const typed = [...new FormData(event.currentTarget)];
    navigate(page, Object.fromEntries(typed.map(([name, text]) => [name, prefixesIn(text)])));
  };
  return h("form", { class: "card padded stack", autocomplete: "off", onsubmit },
    h("div", { class: "layers-fields" }, fields),
    h("div", { class: "row spread" },
      h("p", { class: "muted small" },
        "One folder on each line. Later ones win, as with --prefix of exec and render."),
      h("button", { type: "submit", class: "primary" }, action)));
}

/** Says why a stack of layers can't be shown, or returns undefined. */
export function checkLayers(prefixes, rights) {
  const say = (title, ...text) => h("div", { class: "card" }, emptyState(title, text));
  if (prefixes.length > MAX_LAYERS) return say("Too many layers", `Name up to ${MAX_LAYERS}.`);
  const key = prefixes.find((prefix) => !prefix.endsWith("/"));
  if (key !== undefined) return say("This is no folder", h("code", key), " must end in a slash.");
  const denied = prefixes.find((prefix) => !rights.can("read", prefix));
  return denied && say("You may not read a layer", "The result would be wrong without ",
    h("code", denied), ". Remove it, or ask an administrator for access.");
}

function prefixesIn(text) {
  return text.split("\n").map((line) => line.trim()).filter(Boolean)
    .map((line) => (line.endsWith("/") ? line : `${line}/`));
}
