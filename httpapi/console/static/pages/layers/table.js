// A table of the names under several prefixes, page by page.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { numbered } from "../../lib/copy.js";
import { h, render } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { pacedBy } from "../../lib/poll.js";
import { revealName } from "../../lib/reveal.js";
import { href, remember, remembered } from "../../lib/router.js";
import { badge, filterInput } from "../../lib/ui.js";
import { preview } from "../keys/folderkeys.js";
import { Pages } from "../keys/parts.js";
import { decodeVersion, maskedKeys, note } from "../keys/value.js";
import { namesUnder, survey } from "./merge.js";
import { typeOf } from "./types.js";

const PAGE = 50;
const PROGRESS_EVERY = 1000; // names

/**
 * A view has:
 *
 *   title, columns      the headings
 *   includes(keys)      whether a name gets a row. `keys` has an item for each prefix
 *   cells(row, masked)  the cells of {name, keys}
 *   nothing             the text for a table without rows
 */
export class LayersTable {
  element;
  #context;
  #prefixes;
  #view;
  #refresh;
  #pages = new Pages(() => this.#restart(), "keys");
  #contains = remembered("filter") ?? "";
  #reading = new AbortController();
  #shown; // the store and revision on screen. Undefined if the user has asked for other rows
  #status = h("span", { class: "muted small" });
  #body = h("div", note("Loading…"));

  constructor(context, prefixes, view) {
    this.#context = context;
    this.#prefixes = prefixes;
    this.#view = view;
    const filter = filterInput("Filter by name", this.#contains, (text) => {
      this.#contains = text.trim();
      remember("filter", this.#contains);
      this.#pages.reset();
      this.#restart();
    });
    this.element = h("div", { class: "card layers-table" },
      h("div", { class: "card-header" },
        h("div", { class: "row" }, h("h2", view.title), this.#status), filter),
      this.#body);
    context.signal.addEventListener("abort", () => this.#reading.abort());
    this.#refresh = context.poll(() => this.#read(), pacedBy(2000, 20));
  }

  #restart() {
    this.#reading.abort();
    this.#reading = new AbortController();
    this.#shown = undefined;
    this.#refresh();
  }

  async #read() {
    const { client } = this.#context;
    const { signal } = this.#reading;
    try {
      const { revision, empty } = await survey(client, this.#prefixes, signal);
      const state = `${client.storeId} ${revision}`;
      if (state === this.#shown) return;
      const { rows, next } = await this.#readRows(revision, signal);
      const names = rows.flatMap(({ keys }) => keys.filter(Boolean).map(({ key }) => key));
      const masked = await maskedKeys(client, names);
      signal.throwIfAborted();
      this.#shown = state;
      render(this.#status, numbered("at revision", revision));
      this.#draw(rows, next, empty, masked);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #readRows(revision, signal) {
    const query = { after: this.#pages.cursor, contains: this.#contains, revision, signal };
    const rows = [];
    let seen = 0;
    for await (const row of namesUnder(this.#context.client, this.#prefixes, query)) {
      if (++seen % PROGRESS_EVERY === 0 && !this.#shown) {
        render(this.#status, `${plural(seen, "key")} read…`);
      }
      if (!this.#view.includes(row.keys)) continue;
      if (rows.length === PAGE) return { rows, next: rows[PAGE - 1].name };
      rows.push(row);
    }
    return { rows };
  }

  #draw(rows, next, empty, masked) {
    const { columns, cells, nothing } = this.#view;
    // A secret of one layer is a secret in the others, too, even if they have no schema.
    const line = (row) => h("tr", { "data-key": row.name },
      h("th", { scope: "row", class: "mono" }, revealName(row.name)),
      cells(row, row.keys.some((each) => masked.has(each?.key))).map((cell, i) =>
        h("td", { "data-label": columns[i] }, cell)));
    const partial = this.#contains || this.#pages.cursor;
    render(this.#body,
      empty.length > 0 && h("div", { class: "notice warn", "data-key": "empty" },
        [...new Set(empty)].map((prefix) => h("p", h("code", prefix), " has no keys."))),
      rows.length === 0 ? note(partial ? "No key matches." : nothing) : h("table",
        h("thead", h("tr", ["Key", ...columns].map((text) => h("th", { scope: "col" }, text)))),
        h("tbody", rows.map(line))),
      this.#pages.buttons(next, "Previous", "Next"));
  }
}

/** Shows the beginning of a listed key's value, and its type. */
export function typedValue(listed, masked) {
  return [
    h("span", { class: "layers-value" }, preview(decodeVersion(listed), masked)),
    " ", badge(typeOf(listed)),
    listed.leased && [" ", badge("expires", "warn")],
  ];
}

/** Links to a key by the name of its layer. */
export function layerLink({ key }, name) {
  const layer = key.slice(0, key.length - name.length);
  return h("a", { class: "mono", href: href("keys", { key }) }, layer);
}
