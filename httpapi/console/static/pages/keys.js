// The keys: a tree with search on one side, the selected key or folder on the other.

import { h } from "../lib/dom.js";
import { covers } from "../lib/rights.js";
import { emptyState, pageHeader } from "../lib/ui.js";
import { withActions } from "./keys/actions.js";
import { KeyDetail } from "./keys/detail.js";
import { createKey } from "./keys/editor.js";
import { FolderDetail } from "./keys/folder.js";
import { keySearch } from "./keys/search.js";
import { KeyTree, isFolder } from "./keys/tree.js";

export function mount(root, page) {
  const context = withActions(page);
  const { rights } = context;
  let path = "";
  const writable = rights.scopes("write").filter((scope) => rights.can("read", scope));
  // The name begins with the folder on screen, or else with one in which the user may write.
  const onclick = () => {
    const here = path.slice(0, path.lastIndexOf("/") + 1);
    createKey(context, writable.some((scope) => covers(scope, here)) ? here : writable[0]);
  };
  root.append(pageHeader("Keys", "Values, and who changed them.",
    writable.length > 0 && h("button", { onclick }, "New key")));
  if (rights.scopes().length === 0) {
    root.append(emptyState("You may not read any keys", "Ask an administrator for access."));
    return;
  }
  const tree = new KeyTree(context);
  const search = keySearch(context, (active) => (tree.element.hidden = active));
  const detail = new KeyDetail(context, search.refresh);
  const folder = new FolderDetail(context);
  const layout = h("div", { class: "keys-layout" },
    h("nav", { class: "card keys-browser", "aria-label": "Keys" },
      h("div", { class: "keys-search", role: "search" }, search.input),
      h("div", { class: "keys-list" }, search.results, tree.element)),
    detail.element, folder.element);
  root.append(layout);

  function update(params) {
    const focusWasInside = [detail, folder].some((v) => v.element.contains(document.activeElement));
    path = params.get("key") ?? "";
    const [key, prefix, shown] = isFolder(path) ? ["", path, folder] : [path, undefined, detail];
    layout.classList.toggle("has-key", path !== "");
    tree.select(path);
    search.select(key);
    detail.select(key);
    folder.select(prefix);
    // A phone shows only one side.
    if (focusWasInside || !search.input.checkVisibility()) shown.element.focus();
  }
  update(context.params);
  return { update };
}
