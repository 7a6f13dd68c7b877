// The keys under a folder with their values, page by page.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { bytes } from "../../lib/format.js";
import { remember, remembered } from "../../lib/router.js";
import { badge } from "../../lib/ui.js";
import { editKey } from "./editor.js";
import { Pages, keyLink } from "./parts.js";
import { decodeVersion, maskedKeys, note } from "./value.js";

const PAGE = 25;
const MAX_BYTES = 16 * 1024; // larger values are not read for the list
const MAX_CHARACTERS = 120;

export class FolderKeys {
  element;
  #context;
  #prefix;
  #refresh;
  #pages;
  #filter = h("input", { type: "search", placeholder: "Filter", "aria-label": "Filter by name" });
  #list = h("div", note("Loading…"));
  #rows = new Map(); // the keys on screen

  constructor(context, prefix, refresh) {
    this.#context = context;
    this.#prefix = prefix;
    this.#refresh = refresh;
    this.#pages = new Pages(refresh, "keys");
    this.#filter.value = remembered("filter") ?? "";
    this.#filter.oninput = () => {
      remember("filter", this.#filter.value);
      this.#pages.reset();
      refresh();
    };
    this.element = h("div", { class: "card folder-keys" },
      h("div", { class: "card-header" }, h("h3", "Keys"), this.#filter), this.#list);
  }

  async read() {
    const { client } = this.#context;
    const [after, typed] = [this.#pages.cursor, this.#filter.value];
    const query = { prefix: this.#prefix, contains: typed.trim() };
    let page = { next: after };
    do {
      page = await client.list({ ...query, after: page.next, limit: PAGE });
    } while (page.keys.length === 0 && page.next); // a long run of other keys
    const masked = await maskedKeys(client, page.keys.map(({ key }) => key));
    const rows = await this.#withValues(page.keys, masked, { ...query, after });
    if (after !== this.#pages.cursor || typed !== this.#filter.value) return;
    this.#rows = rows;
    render(this.#list,
      rows.size === 0 && note(query.contains ? "No key matches." : "There are no keys here."),
      h("ul", [...rows.values()].map((row) => this.#item(row, masked.has(row.key)))),
      this.#pages.buttons(page.next, "Previous", "Next"));
  }

  // Reads only the values that are new and will be shown, with one request for each run of them.
  async #withValues(keys, masked, query) {
    const rows = new Map();
    const runs = [];
    let run;
    keys.forEach((listed, i) => {
      const known = this.#rows.get(listed.key);
      const row = known?.revision === listed.revision ? known : listed;
      rows.set(row.key, row);
      if (row.bytes || row.size > MAX_BYTES || masked.has(row.key)) run = undefined;
      else if (run) run.limit++;
      else runs.push((run = { after: keys[i - 1]?.key ?? query.after, limit: 1 }));
    });
    const list = (range) => this.#context.client.list({ ...query, ...range, values: true });
    for (const listed of (await Promise.all(runs.map(list))).flatMap((page) => page.keys)) {
      if (rows.has(listed.key)) rows.set(listed.key, decodeVersion(listed));
    }
    return rows;
  }

  #item(row, masked) {
    const { key } = row;
    const onclick = () => editKey(this.#context, key).finally(this.#refresh);
    return h("li", { "data-key": key },
      keyLink(key, this.#prefix),
      h("div", preview(row, masked)),
      this.#context.rights.can("write", key) &&
        h("button", { class: "quiet", "aria-label": `Edit ${key}`, onclick }, "Edit"));
  }
}

/** Returns the beginning of a value, for a row of a list. */
export function preview({ size, text, contentType }, masked) {
  const facts = (...texts) => h("span", { class: "muted" }, texts.filter(Boolean).join(" · "));
  if (masked) return badge("Hidden");
  if (size === 0) return facts("Empty");
  if (text === undefined) return facts("Large", contentType, bytes(size));
  if (text === null) return facts("Binary", contentType, bytes(size));
  const whole = text.replace(/\r?\n$/, "");
  const shown = whole.slice(0, MAX_CHARACTERS).toWellFormed().split(/\r?\n/, 1)[0];
  return [h("code", shown), shown !== whole && facts(` … ${bytes(size)}`)];
}
