// Shows a page of a resource's history: the chart, the same events as a list, and their evidence.

import { confirmDialog } from "../../lib/dialog.js";
import { h, render } from "../../lib/dom.js";
import { duration } from "../../lib/format.js";
import { href, navigate } from "../../lib/router.js";
import { announce, badge, emptyState, field } from "../../lib/ui.js";
import { drawChart, icon } from "./chart.js";
import { buildModel } from "./model.js";
import { eventList, evidencePanel, reachPanel } from "./panels.js";
import { sentence, shorten } from "./words.js";

const PAGE_SIZE = 30;
const OUTDATED_MS = 3000;

export class HistoryView {
  #root;
  #context;
  #page;
  #model;
  #chosen; // an event, which stays in the evidence panel when it leaves the page
  #paused = false;

  constructor(root, context, resource) {
    this.#root = root;
    this.#context = context;
    this.resource = resource;
  }

  // A stale read also works in an incident that has left the cluster without a leader.
  async load(query) {
    if (this.#paused && query === this.#page.query) return this.#page;
    const { client, signal } = this.#context;
    const options = { ...query, limit: PAGE_SIZE, consistency: "stale", signal };
    return { ...(await client.timeline(this.resource, options)), query };
  }

  show(page) {
    const moved = page.query !== this.#page?.query;
    const known = new Set(this.#model?.events.map((event) => event.position));
    if (moved) [this.#chosen, this.#paused] = [undefined, false];
    if (!this.#paused) this.#page = page;
    this.#model = buildModel(this.resource, this.#page);
    this.#model.live &&= this.#isLive() && !this.#isOutdated();
    const late = this.#model.events.findLast((event) => event.kind === "late");
    if (late && !moved && !known.has(late.position)) announce(sentence(late));
    this.#draw();
    if (moved) this.#reveal();
  }

  resize() {
    if (this.#model) this.#draw();
  }

  #isLive() {
    const { before, until } = this.#page.query;
    return !before && !until && !this.#paused;
  }

  #isOutdated() {
    return this.#page.ageMs > OUTDATED_MS;
  }

  #selected() {
    const { events } = this.#model;
    return events.find((event) => event.position === this.#chosen?.position) ?? this.#chosen ??
      events.findLast((event) => event.kind === "late") ?? events.at(-1);
  }

  #choose(position) {
    if (!position) return;
    this.#chosen = this.#model.events.find((event) => event.position === position);
    this.#draw();
    this.#reveal();
  }

  // Scrolls the chart, but not the page, to the selected event.
  #reveal() {
    const mark = this.#root.querySelector(".tl-selected");
    if (!mark) return;
    const scroller = mark.closest(".tl-scroll");
    const [inner, outer] = [mark, scroller].map((element) => element.getBoundingClientRect());
    if (inner.left < outer.left || inner.right > outer.right) {
      scroller.scrollLeft += inner.right - outer.right + 90;
    }
  }

  #draw() {
    const { events, lanes } = this.#model;
    const selected = this.#selected();
    const empty = events.length + lanes.length === 0;
    const { lastKey } = this.#page.reach;
    render(this.#root,
      lastKey && h("p", { class: "notice warn" },
        `Writes to keys after ${lastKey} are left out. Choose a longer prefix to see them.`),
      this.#isOutdated() && h("p", { class: "notice warn" },
        `This node was last up to date ${duration(this.#page.ageMs)} ago. ` +
        "Newer events may be missing."),
      h("section", { class: "card tl-card" },
        this.#toolbar(),
        !empty ? this.#chart(selected) : this.#nothing()),
      h("div", { class: "tl-panels" },
        !empty && eventList(this.#model, selected, (position) => this.#choose(position)),
        h("div", { class: "stack" },
          selected && evidencePanel(selected),
          reachPanel(this.#page.reach))));
  }

  // People often leave out the slash of a prefix.
  #nothing() {
    const resource = `${this.resource}/`;
    const suggest = !this.resource.endsWith("/") && this.#context.rights.can("read", resource);
    return emptyState("Nothing on record", "The store has no events for this name and time.",
      suggest && h("a", { href: href("timeline", { resource }) }, `Try the prefix ${resource}`));
  }

  #chart(selected) {
    const width = this.#root.clientWidth - 2;
    const [namesWidth, letters] = width < 600 ? [88, 9] : [168, 16];
    const name = ({ name, note }) => h("div", { title: `${name} ${note}` },
      h("strong", shorten(name, letters)),
      note !== this.resource && h("span", { class: "muted small" }, shorten(note, letters + 4)));
    const scroller = {
      class: "tl-scroll",
      tabindex: 0,
      role: "img",
      "aria-label": "Chart of the events that are listed below",
      onclick: ({ target }) => this.#choose(target.closest(".tl-mark")?.dataset.position),
    };
    return [
      h("div", { class: "tl-chart" },
        h("div", { class: "tl-names", "aria-hidden": true, style: { width: `${namesWidth}px` } },
          this.#model.lanes.map(name), name({ name: "The store", note: "" })),
        h("div", scroller, drawChart(this.#model, width - namesWidth, selected))),
      selected && h("p", { class: "tl-summary" }, icon(selected.kind), sentence(selected)),
    ];
  }

  #toolbar() {
    const { next } = this.#page;
    const live = this.#isLive();
    const go = (params) => navigate("timeline", { resource: this.resource, ...params });
    const button = (id, text, enabled, action) =>
      h("button", { id, "aria-disabled": !enabled, onclick: () => enabled && action() }, text);
    const toggle = () => {
      this.#paused = live;
      if (!live) go({});
      this.#draw();
    };
    return h("div", { class: "card-header" },
      h("div", { class: "row" },
        h("h2", { class: "mono" }, this.#breadcrumbs()),
        this.#badge()),
      h("div", { class: "row" },
        button("earlier", "Earlier", next, () => go({ before: next })),
        button("later", "Later", this.#page.later > 0, () => go({ before: this.#page.previous })),
        button("jump", "Go to…", true, () => askForTime((until) => go({ until }))),
        button("live", live ? "Pause" : "Go live", true, toggle)));
  }

  #badge() {
    if (!this.#isLive()) return badge(this.#paused ? "Paused" : "Past");
    return this.#isOutdated() ? badge("No leader", "warn") : badge("Live", "ok");
  }

  #breadcrumbs() {
    return this.resource.split(/(?<=\/)/).map((part, i, parts) => {
      const resource = parts.slice(0, i + 1).join("");
      const linked = resource !== this.resource && this.#context.rights.can("read", resource);
      return linked ? h("a", { href: href("timeline", { resource }) }, part) : part;
    });
  }
}

function askForTime(show) {
  const localNow = new Date(Date.now() - new Date().getTimezoneOffset() * 60_000);
  const value = localNow.toISOString().slice(0, 19);
  const input = h("input", { type: "datetime-local", step: 1, required: true, value });
  confirmDialog({
    title: "Go back in time",
    body: field("Show the events up to", input),
    confirm: "Show",
    action: () => show(Date.parse(input.value) + 999), // including that second
  });
}
