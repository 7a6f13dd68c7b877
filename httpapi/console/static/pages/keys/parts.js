// What the views of keys and folders have in common.

import { numbered } from "../../lib/copy.js";
import { h } from "../../lib/dom.js";
import { count, time } from "../../lib/format.js";
import { actorOf } from "../../lib/people.js";
import { revealName } from "../../lib/reveal.js";
import { href, remember, remembered } from "../../lib/router.js";
import { badge, when } from "../../lib/ui.js";

const ACTIONS = { add: ["Add", "ok"], update: ["Update", "accent"], delete: ["Delete", "danger"] };

export function backLink() {
  return h("a", { class: "keys-back", href: href("keys") }, "← All keys");
}

/** Returns a path with links to the folders above it. */
export function breadcrumbs(path, rights) {
  return path.split(/(?<=\/)/).map((part, i, parts) => {
    const key = parts.slice(0, i + 1).join("");
    const name = revealName(part);
    const linked = key !== path && rights.can("read", key);
    return linked ? h("a", { href: href("keys", { key }) }, name) : name;
  });
}

/** Links to a key by its name within a folder. */
export function keyLink(key, prefix) {
  const name = revealName(key.slice(prefix.length));
  return h("a", { class: "mono", href: href("keys", { key }) }, name);
}

/** Links to some keys, and counts the others. @param {string[]} keys @param {number} [more] */
export function keyLinks(keys, more) {
  return [
    keys.map((key, i) => [i > 0 && ", ", keyLink(key, "")]),
    more && ` and ${count(more)} more`,
  ];
}

export function folderLink(rights, prefix) {
  if (!rights.can("read", prefix)) return prefix;
  return h("a", { href: href("keys", { key: prefix }) }, prefix);
}

/** Returns the folder that has a key. That of a folder is itself. */
export function folderOf(key) {
  return key.slice(0, key.lastIndexOf("/") + 1);
}

export function actionBadge(action) {
  return badge(...(ACTIONS[action] ?? [action]));
}

// The node stores this in place of the reason of an abort that has none.
export const NO_ABORT_REASON = "it was aborted";

export function reasonOf({ reason }) {
  const [, words, at, rest] = reason?.match(/^(rollback (?:to|of) revision) (\d+)(.*)$/s) ?? [];
  if (at) return [numbered(words, at), rest !== `: ${NO_ABORT_REASON}` && rest];
  return reason || h("span", { class: "muted" }, "No reason given");
}

/** Prefers the principal, because a holder is often only a process ID. */
export function authorOf(change) {
  return actorOf(change) || change.holder || "anonymous";
}

/** Says who made a version or a change, and when. */
export function byline(change) {
  const { at, revision, token, holder } = change;
  const author = authorOf(change);
  return h("p", { class: "muted small" },
    h("strong", author),
    at && [" · ", h("time", { datetime: at, title: at }, time(at))],
    [" · ", numbered("revision", revision)],
    token && [" · ", numbered("token", token)],
    token && holder && holder !== author && ` of ${holder}`);
}

/** Says who made a change, and how long ago. Beside a button, nobody has to type its revision. */
export function madeBy(change, ...rest) {
  return h("p", { class: "muted small" },
    h("strong", authorOf(change)), change.at && [" · ", when(change.at)], rest);
}

/** Says why the store would refuse a change. `refusals` are the problems from a dry run. */
export function verdict(refusals) {
  if (refusals.length === 0) {
    return h("p", { class: "notice ok" }, "This passes the store's schemas and limits.");
  }
  const lines = refusals.flatMap(({ key, resource, detail, violations }) =>
    violations?.map((v) => [h("code", v.key ?? key ?? resource, v.at), ` ${v.message}`]) ?? detail);
  return h("div", { class: "notice danger", role: "alert" },
    h("strong", "The store would refuse this"),
    h("ul", lines.map((line) => h("li", line))));
}

/** Keeps the place in a list that is read page by page. */
export class Pages {
  #cursors; // the last is where the page begins, and the others lead back
  #onTurn;
  #name;

  /** With a `name`, the browser's Back returns to the same page. A list in a dialog has none. */
  constructor(onTurn, name = "") {
    this.#onTurn = onTurn;
    this.#name = name;
    this.#cursors = remembered(name) ?? [];
  }

  get cursor() {
    return this.#cursors.at(-1);
  }

  reset() {
    this.#turnTo([]);
  }

  #turnTo(cursors) {
    this.#cursors = cursors;
    if (this.#name) remember(this.#name, cursors);
  }

  /** The buttons are never really disabled, because they would lose the focus. */
  buttons(next, backLabel, nextLabel) {
    const cursors = this.#cursors;
    const button = (label, to) => {
      const onclick = () => {
        if (!to) return;
        this.#turnTo(to);
        this.#onTurn();
      };
      return h("button", { type: "button", "aria-disabled": !to, onclick }, label);
    };
    const first = cursors.length === 0;
    return (next || !first) && h("div", { class: "row end keys-pages", "data-key": "pages" },
      h("span", { class: "muted small", role: "status" }, `Page ${count(cursors.length + 1)}`),
      button(backLabel, !first && cursors.slice(0, -1)),
      button(nextLabel, next && [...cursors, next]));
  }
}
