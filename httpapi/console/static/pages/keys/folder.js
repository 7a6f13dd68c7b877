// One folder: its rollout, its quota, its keys and its changes.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h } from "../../lib/dom.js";
import { href } from "../../lib/router.js";
import { emptyState } from "../../lib/ui.js";
import { FolderChanges } from "./changes.js";
import { FolderKeys } from "./folderkeys.js";
import { backLink, breadcrumbs } from "./parts.js";
import { FolderQuotas } from "./quotas.js";
import { Rollout } from "./rollout.js";

// A card is made with (context, prefix, refresh), and has an `element` and a method `read`.
// Each has its own poll, so that one failure does not stop the others.
const CARDS = [
  { Card: Rollout, everyMs: 1000 },
  { Card: FolderQuotas, everyMs: 5000 },
  { Card: FolderKeys, everyMs: 2000 },
  { Card: FolderChanges, everyMs: 2000 },
];

export class FolderDetail {
  element = h("section", { class: "stack key-detail", tabindex: -1, "aria-label": "Folder" });
  #context;
  #cards = new Map(); // by their class
  #refreshes;

  constructor(context) {
    this.#context = context;
    this.#refreshes = CARDS.map(({ Card, everyMs }) =>
      context.poll(() => this.#cards.get(Card)?.read(), everyMs));
  }

  /** The prefix "" is the start page, and undefined hides the view. */
  select(prefix) {
    this.#cards.clear();
    this.element.hidden = prefix === undefined;
    this.element.replaceChildren(...(prefix === undefined ? [] : this.#contents(prefix)));
    this.#refresh();
  }

  #contents(prefix) {
    const { rights } = this.#context;
    const say = (title, text) => h("div", { class: "card" }, emptyState(title, text));
    const card = (Card) => {
      this.#cards.set(Card, new Card(this.#context, prefix, () => this.#refresh()));
      return this.#cards.get(Card).element;
    };
    if (prefix === "") {
      const hint = say("Select a folder or a key", "See values and changes, edit, or roll back.");
      hint.classList.add("keys-hint");
      return [hint];
    }
    if (!rights.can("read", prefix)) {
      return [backLink(), say("You may not read this folder", "Ask an administrator for access.")];
    }
    const link = (page, text) => h("a", { href: href(page, { resource: prefix }) }, text);
    return [
      backLink(),
      h("header", { class: "row spread" },
        h("h2", breadcrumbs(prefix, rights)),
        h("div", { class: "row spread" },
          h("a", { href: href("merged", { prefix }) }, "Merged values"),
          h("a", { href: href("compare", { left: prefix }) }, "Compare"),
          link("timeline", "Timeline"), link("locks", "Lock"), link("refusals", "Refusals"))),
      ...[Rollout, FolderQuotas, FolderKeys, FolderChanges].map(card),
    ];
  }

  #refresh() {
    for (const refresh of this.#refreshes) refresh();
  }
}
