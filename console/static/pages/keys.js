// The keys: a tree with search on one side, the selected key on the other.

import { h } from "../lib/dom.js";
import { emptyState, pageHeader } from "../lib/ui.js";
import { KeyDetail } from "./keys/detail.js";
import { keySearch } from "./keys/search.js";
import { KeyTree } from "./keys/tree.js";

export function mount(root, context) {
  root.append(pageHeader("Keys", "Values, their history, and who changed them."));
  if (context.rights.scopes().length === 0) {
    root.append(emptyState("You may not read any keys", "Ask an administrator for access."));
    return;
  }
  const tree = new KeyTree(context);
  const detail = new KeyDetail(context);
  const search = keySearch(context, (active) => (tree.element.hidden = active));
  const layout = h("div", { class: "keys-layout" },
    h("nav", { class: "card keys-browser", "aria-label": "Keys" },
      h("div", { class: "keys-search", role: "search" }, search.input),
      h("div", { class: "keys-list" }, search.results, tree.element)),
    detail.element);
  root.append(layout);

  // Other pages link here with a resource, which can be a folder.
  function update(params) {
    const path = params.get("key") ?? "";
    const key = path.endsWith("/") ? "" : path;
    layout.classList.toggle("has-key", key !== "");
    tree.select(path);
    search.select(key);
    detail.select(key);
    if (!search.input.checkVisibility()) detail.element.focus(); // a phone shows only one side
  }
  update(context.params);
  return { update };
}
