// The changes of a folder, newest first. Each can be shown as a diff, and rolled back.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { confirmDialog, mayOpenDialog } from "../../lib/dialog.js";
import { h, render } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { badge, errorNotice } from "../../lib/ui.js";
import { Pages, byline, keyLink, reasonOf } from "./parts.js";
import { offerTreeRollback } from "./rollback.js";
import { goneNotice, treeDiff } from "./treediff.js";
import { note } from "./value.js";

const PAGE = 10;
const MAX_NAMES = 4;
const VERBS = { add: "Added", update: "Updated", delete: "Deleted" };

const revisionBefore = ({ revision, firstRevision }) => (firstRevision ?? revision) - 1;

export class FolderChanges {
  element = h("div");
  #context;
  #prefix;
  #refresh;
  #pages;
  #drawn; // {before, revision}

  constructor(context, prefix, refresh) {
    this.#context = context;
    this.#prefix = prefix;
    this.#refresh = refresh;
    this.#pages = new Pages(refresh, "changes");
  }

  async read() {
    const history = (query) =>
      this.#context.client.read("/v1/history", { prefix: this.#prefix, ...query });
    const before = this.#pages.cursor;
    // A page names every key of its changes, so it is too large to read again for nothing.
    if (this.#drawn && this.#drawn.before === before) {
      if (!(await history({ after: this.#drawn.revision, limit: 1 })).changes.length) return;
    }
    const page = await history({ before, limit: PAGE });
    if (before !== this.#pages.cursor) return;
    this.#drawn = { before, revision: page.storeRevision };
    const forgotten = !page.next && !page.complete;
    render(this.element, h("div", { class: "card key-history folder-changes" },
      h("div", { class: "card-header" },
        h("h3", "Changes"),
        forgotten && h("span", { class: "muted small" }, "Some earlier changes are not kept")),
      page.changes.length === 0 && note("No changes are on record."),
      h("ol", page.changes.map((change, i) => this.#item(change, i === 0 && !before))),
      this.#pages.buttons(page.next, "Newer", "Older")));
  }

  #item(change, isLast) {
    const { revision, parts } = change;
    const wholeLast = isLast && parts > 0 && !change.rollback;
    const rollBack = () =>
      offerTreeRollback(this.#context, this.#prefix, revisionBefore(change), wholeLast)
        .finally(this.#refresh);
    const button = (text, label, onclick) =>
      h("button", { "aria-label": `${label} revision ${revision}`, onclick }, text);
    return h("li", { "data-key": revision },
      h("div",
        h("p", reasonOf(change), " ", parts > 1 && [badge(`${count(parts)} parts`), " "],
          change.partial && badge("Partly forgotten", "warn")),
        byline(change),
        Object.keys(VERBS).map((action) => this.#names(change, action))),
      h("div", { class: "row" },
        this.#context.rights.can("write", this.#prefix) &&
          button("Roll back", "Roll back", rollBack),
        button("Changes", "Changes in", () => this.#show(change))));
  }

  #names({ keys, moreKeys }, action) {
    const own = keys.filter((changed) => changed.action === action);
    const more = own.length + (moreKeys?.[action] ?? 0) - MAX_NAMES;
    return own.length > 0 && h("p", { class: "small" },
      `${VERBS[action]} `,
      own.slice(0, MAX_NAMES).map(({ key }, i) => [i > 0 && ", ", keyLink(key, this.#prefix)]),
      more > 0 && ` and ${count(more)} more`);
  }

  async #show(change) {
    const { client, signal } = this.#context;
    const from = revisionBefore(change);
    const diff = await treeDiff(client, this.#prefix, from, change.revision).catch((error) =>
      error.code === "compacted" ? goneNotice(error, this.#prefix) : errorNotice(error));
    if (!mayOpenDialog(signal)) return;
    const body = [h("div", h("p", reasonOf(change)), byline(change)), diff];
    confirmDialog({ title: `A change of ${this.#prefix}`, body, wide: true });
  }
}
