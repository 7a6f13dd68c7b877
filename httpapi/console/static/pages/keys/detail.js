// One key: its value, the changes between two versions, and its history.

import { h, render } from "../../lib/dom.js";
import { bytes, duration } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, emptyState } from "../../lib/ui.js";
import { deleteKey, editKey } from "./editor.js";
import { backLink, breadcrumbs, byline, reasonOf } from "./parts.js";
import { offerRollback } from "./rollback.js";
import { diffView, maskedKeys, readVersion, valueView } from "./value.js";

export class KeyDetail {
  element = h("section", { class: "stack key-detail", tabindex: -1, "aria-label": "Selected key" });
  #context;
  #refresh;
  #afterEdit;
  // What the user asked for: {key, shown, base}. Without `shown`, the page follows the newest
  // version. With `base`, it compares the two.
  #choice = {};
  #drawn = {}; // {choice, revision, kept, masked}
  #values = []; // the versions on screen, which stay even if the store forgets them

  /** `onEdit` is called when the editor has closed, because the key may be gone or back. */
  constructor(context, onEdit) {
    this.#context = context;
    this.#refresh = context.poll(() => this.#read(), 1500);
    this.#afterEdit = () => {
      this.#refresh();
      onEdit();
    };
  }

  select(key) {
    this.#values = [];
    this.#choose({ key, shown: undefined, base: undefined });
    this.element.hidden = !key;
    if (!key) render(this.element);
    else if (this.#context.rights.can("read", key)) this.#say(key, "Loading…");
    else this.#say("You may not read this key", "Ask an administrator for access.");
  }

  #choose(change) {
    this.#choice = { ...this.#choice, ...change };
    this.#refresh();
  }

  async #read() {
    const { client, rights } = this.#context;
    const choice = this.#choice;
    if (!choice.key || !rights.can("read", choice.key)) return;
    const withValue = (version) =>
      this.#values.find((value) => value?.revision === version.revision) ??
      readVersion(client, choice.key, version);
    try {
      const entry = await client.meta(choice.key);
      // The node judges the versions that it has. One on screen may have been erased since.
      const isGone = (version) =>
        version && ![entry, ...entry.history].some((v) => v.revision === version.revision);
      const staysMasked = this.#drawn.masked && [choice.shown, choice.base].some(isGone);
      const masked = staysMasked || (await maskedKeys(client, [choice.key])).has(choice.key);
      const state = { choice, revision: entry.revision, kept: entry.history.length, masked };
      const drawn = Object.keys(state).every((name) => this.#drawn[name] === state[name]);
      if (drawn && !entry.lock) return; // the time of a lease changes by itself
      const shown = await withValue(choice.shown ?? entry);
      const base = choice.base && (await withValue(choice.base));
      if (choice !== this.#choice) return;
      this.#values = [shown, base];
      this.#drawn = state;
      render(this.element, backLink(), this.#heading(entry),
        this.#valueCard(entry, shown, base, masked), this.#historyCard(entry, shown));
    } catch (error) {
      if (choice !== this.#choice) return;
      if (["key_not_found", "invalid_request"].includes(error.code)) {
        this.#say("No such key", `The store has no value or history of ${choice.key}.`);
        return;
      }
      if (error.code === "compacted") this.#choice = { key: choice.key };
      throw error;
    }
  }

  #say(title, text) {
    this.#drawn = {};
    render(this.element, backLink(), h("div", { class: "card" }, emptyState(title, text)));
  }

  #heading({ key, deleted, leased, maxToken, lock, remainingMs = 0 }) {
    const { rights } = this.#context;
    const link = (page, text, resource = key) => h("a", { href: href(page, { resource }) }, text);
    const button = (text, open) =>
      h("button", { onclick: () => open(this.#context, key).finally(this.#afterEdit) }, text);
    return h("header", { class: "row spread" },
      h("div", { class: "row" }, h("h2", breadcrumbs(key, rights)),
        deleted && badge("Deleted", "danger"),
        lock && badge(`Expires with its lease in ${duration(remainingMs)}`, "warn"),
        !lock && leased && !deleted && badge("Expires unless renewed", "warn")),
      h("div", { class: "row spread" },
        link("timeline", "Timeline"),
        maxToken && link("locks", "Lock", lock),
        link("refusals", "Refusals"),
        rights.can("write", key) && h("div", { class: "row" },
          button(deleted ? "Create again" : "Edit", editKey),
          !deleted && button("Delete", deleteKey))));
  }

  #valueCard(entry, shown, base, masked) {
    const others = [entry, ...entry.history].filter((v) => v.revision !== shown.revision);
    if (base && !others.some((v) => v.revision === base.revision)) others.push(base);
    const onchange = ({ currentTarget }) => {
      const chosen = others.find((v) => String(v.revision) === currentTarget.value);
      const follows = !chosen && shown.revision === entry.revision;
      this.#choose({ shown: follows ? undefined : shown, base: chosen });
    };
    // An option ignores its attribute once the user has chosen it, so the chosen one is replaced.
    const option = (value, label) => {
      const selected = value === (base?.revision ?? 0);
      return h("option", { value, selected, "data-key": `${value} ${selected}` }, label);
    };
    const [from, to] = base?.revision < shown.revision ? [base, shown] : [shown, base];
    const title = base
      ? `Changes from v${from.version} to v${to.version}`
      : `Value of v${shown.version}`;
    const facts = [shown.contentType, !masked && bytes(shown.size)].filter(Boolean).join(" · ");
    return h("div", { class: "card key-value", "data-key": "value" },
      h("div", { class: "card-header" },
        h("div", { class: "row" },
          h("h3", { "aria-live": "polite" }, title),
          !base && shown.revision !== entry.revision && badge("Not current", "warn"),
          !base && !shown.deleted && h("span", { class: "muted small" }, facts)),
        others.length > 0 && h("select", { "aria-label": "Compare with", onchange },
          option(0, base ? "Don't compare" : "Compare with…"),
          others.map((v) => option(v.revision, `Compare with v${v.version}`)))),
      base ? diffView(from, to, masked) : valueView(shown, masked));
  }

  #historyCard(entry, shown) {
    const versions = [entry, ...entry.history];
    const isShown = (version) => version.revision === shown.revision;
    const oldest = versions.at(-1).version;
    return h("div", { class: "card key-history", "data-key": "history" },
      h("div", { class: "card-header" },
        h("h3", "History"),
        oldest > 1 && h("span", { class: "muted small" }, `Nothing before v${oldest} is kept`)),
      h("ol", versions.map((version, i) =>
        h("li", { "data-key": version.revision, "aria-current": isShown(version) },
          h("strong", `v${version.version}`),
          versionSummary(version, version === entry),
          h("div", { class: "row" }, this.#actions(entry, version, versions[i + 1]))))));
  }

  #actions(entry, version, previous) {
    const button = (text, verb, onclick) => h("button", {
      "data-key": text,
      "aria-label": `${verb} v${version.version}`,
      disabled: !onclick,
      onclick,
    }, text);
    const show = (shown, base) => () => {
      this.#choose({ shown, base });
      this.element.querySelector(".key-value").scrollIntoView({ block: "nearest" });
    };
    const rollBack = () => offerRollback(this.#context, entry, version).finally(this.#refresh);
    const current = version === entry;
    const mayWrite = this.#context.rights.can("write", entry.key);
    return [
      mayWrite && !current && !version.deleted && button("Roll back", "Roll back to", rollBack),
      button("Changes", "Changes in", previous && show(version, previous)),
      button("View", "View", show(current ? undefined : version)),
    ];
  }
}

function versionSummary(version, current) {
  return h("div",
    h("p", reasonOf(version), " ",
      version.deleted ? badge("Deleted", "danger") : current && badge("Current", "ok")),
    byline(version));
}
