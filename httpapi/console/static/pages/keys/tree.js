// The tree of keys. It reads one page of each open folder, so the size of the store doesn't matter.

import { h, render } from "../../lib/dom.js";
import { isHidden } from "../../lib/internal.js";
import { revealName } from "../../lib/reveal.js";
import { href } from "../../lib/router.js";

const PAGE = 100;
const FOLDERS_PER_POLL = 8;

export class KeyTree {
  element = h("div", { class: "keys-tree" });
  #client;
  #roots; // what the user may read
  #open = new Map(); // prefix -> {cursors, paths, next, readAt}
  #selected;
  #refresh;

  constructor({ client, rights, poll }) {
    this.#client = client;
    this.#roots = rights.scopes();
    this.#roots.filter(isFolder).forEach((prefix) => this.#openFolder(prefix));
    this.#refresh = poll(() => this.#readFolders(), 3000);
  }

  /** Marks a key or a folder, and opens the folders that lead to it. */
  select(path) {
    this.#selected = path;
    for (const { index } of path.matchAll(/\//g)) {
      const prefix = path.slice(0, index + 1);
      const readable = this.#roots.some((root) => isFolder(root) && prefix.startsWith(root));
      if (readable && !this.#open.has(prefix)) this.#openFolder(prefix);
    }
    this.#draw();
    this.#refresh();
  }

  // The last cursor is where the page begins. The others lead back to the first page.
  #openFolder(prefix, cursors = []) {
    this.#open.set(prefix, { paths: this.#open.get(prefix)?.paths, cursors, readAt: 0 });
  }

  #toggle(prefix) {
    if (this.#open.has(prefix)) {
      for (const other of this.#open.keys()) {
        if (other.startsWith(prefix)) this.#open.delete(other);
      }
    } else {
      this.#openFolder(prefix);
      this.#refresh();
    }
    this.#draw();
  }

  async #readFolders() {
    const stalest = [...this.#open].sort(([, a], [, b]) => a.readAt - b.readAt);
    for (const [prefix, folder] of stalest.slice(0, FOLDERS_PER_POLL)) {
      let page = { next: folder.cursors.at(-1) };
      do {
        page = await this.#client.list({ prefix, shallow: true, after: page.next, limit: PAGE });
      } while (page.keys.length === 0 && page.next); // a long run of deleted keys
      folder.paths = page.keys.map(({ key }) => childOf(prefix, key));
      folder.next = page.next;
      folder.readAt = performance.now();
      this.#draw();
    }
  }

  #draw() {
    if (this.#roots[0] === "") render(this.element, this.#contents(""));
    else render(this.element, h("ul", this.#roots.map((path) => this.#item(path, path))));
  }

  #contents(prefix) {
    const { paths, cursors, next } = this.#open.get(prefix);
    const pageButton = (label, to) => {
      const onclick = () => {
        this.#openFolder(prefix, to);
        this.#refresh();
      };
      return h("li", { "data-key": `/${label}` }, h("button", { class: "more", onclick }, label));
    };
    return h("ul",
      cursors.length > 0 && pageButton("Previous keys", cursors.slice(0, -1)),
      !paths?.length && h("li", { class: "keys-note" }, paths ? "No keys" : "Loading…"),
      paths?.map((path) => this.#item(path, path.slice(prefix.length))),
      next && pageButton("Next keys", [...cursors, next]));
  }

  #item(path, label) {
    if (isHidden(path, this.#selected)) return null;
    if (!isFolder(path)) return keyItem(path, label, this.#selected);
    const open = this.#open.has(path);
    const onclick = () => this.#toggle(path);
    const name = { "aria-label": `Keys in ${path}`, "aria-expanded": open };
    return h("li", { "data-key": path },
      h("button", { class: "expander", ...name, onclick }),
      treeLink(path, label, this.#selected),
      open && this.#contents(path));
  }
}

export function keyItem(key, label, selected) {
  return h("li", { "data-key": key }, treeLink(key, label, selected));
}

function treeLink(key, label, selected) {
  return h("a", { href: href("keys", { key }), "aria-current": key === selected },
    revealName(label));
}

export function isFolder(path) {
  return path === "" || path.endsWith("/");
}

// Returns the key, or the folder directly under prefix that contains it.
function childOf(prefix, key) {
  const slash = key.indexOf("/", prefix.length);
  return slash < 0 ? key : key.slice(0, slash + 1);
}
