// The requests that the store refused, and the lookup of a request ID.

import { h, render } from "../lib/dom.js";
import { day } from "../lib/format.js";
import { isHidden } from "../lib/internal.js";
import { remember, remembered, replaceParams } from "../lib/router.js";
import { badge, emptyState, pageHeader } from "../lib/ui.js";
import { filterForm, queryOf } from "./refusals/filters.js";
import { requestLookup } from "./refusals/lookup.js";
import { DecisionPages, Holders } from "./refusals/record.js";
import { refusalRow } from "./refusals/row.js";

const PAGE = 50;

export function mount(root, context) {
  const { client, rights, params } = context;
  const header = (action) =>
    pageHeader("Refusals", "What the store turned away, who sent it, and why.", action);
  if (rights.scopes().length === 0) {
    root.append(header(), emptyState("You may not read any keys", "Ask an administrator."));
    return;
  }
  const holders = new Holders(context);
  const record = new DecisionPages(client);
  const lookup = requestLookup(context, holders);
  const filters = filterForm(params, () => {
    replaceParams(filters.values());
    show([]);
  });
  const state = h("span", { class: "refusals-state" });
  const list = h("div", { class: "refusals-list" },
    h("p", { class: "padded muted loading" }, "Loading…"));
  // The last cursor begins the page.
  let wanted = { filter: filters.values(), cursors: remembered("refusals") ?? [] };
  let drawn;
  let drawnRows; // all that the rows on screen depend on

  // On a narrow screen, the lookup comes after the list.
  const jump = h("button", { class: "to-lookup", onclick: lookup.focus }, "Look up a request");
  root.append(header(jump), h("div", { class: "refusals-layout" },
    h("section", { class: "stack", "aria-label": "Refused requests" },
      h("div", { class: "card" }, h("div", { class: "card-header" }, filters.form, state), list),
      h("p", { class: "muted small" },
        "The store keeps its newest 10,000 refusals. It never sees the requests that a node ",
        "rejects first, for example for a missing right or a schema violation.")),
    lookup.element));
  list.addEventListener("toggle", drawState, { capture: true });
  const refresh = context.poll(read, 2000);

  function show(cursors) {
    wanted = { filter: filters.values(), cursors };
    remember("refusals", cursors);
    refresh();
  }

  // New refusals would push the row that the user is reading off the page.
  function isPaused() {
    const reading = list.querySelector("details[open], summary:focus-visible");
    return drawn === wanted && (wanted.cursors.length > 0 || reading !== null);
  }

  function drawState() {
    render(state, isPaused() ? badge("Paused") : badge("Live", "ok"));
  }

  async function read() {
    drawState();
    if (isPaused()) return;
    const asked = wanted;
    const { resource } = asked.filter;
    const filter = queryOf(asked.filter);
    if (resource && !rights.can("read", resource)) {
      const hint = `You may read ${rights.scopes().join(", ")}`;
      render(list, emptyState("You may not read this resource", hint));
      drawnRows = undefined;
      return;
    }
    const query = { ...filter, outcome: "refused", before: asked.cursors.at(-1), limit: PAGE };
    const page = await record.read(resource ? [resource] : rights.scopes(), query);
    const shown = page.decisions.filter((d) => !isHidden(d.key ?? d.resource, resource));
    const names = await holders.find(shown);
    if (asked !== wanted || isPaused()) return;
    const rows = JSON.stringify([asked, page, names, day(Date.now())]);
    drawn = asked;
    if (rows !== drawnRows) draw(page, shown, names);
    drawnRows = rows;
    drawState();
  }

  function draw(page, shown, names) {
    const hidden = page.decisions.length - shown.length;
    render(list,
      shown.map((d, i) => refusalRow(d, names[i], { rights, lookUp: lookup.run })),
      page.decisions.length === 0 && nothingFound(drawn.filter),
      hidden > 0 && h("p", { class: "padded muted" }, `And ${hidden} for internal keys and locks.`),
      pager(drawn.cursors, page.next));
  }

  function pager(cursors, next) {
    const button = (name, enabled, to) => {
      const onclick = () => {
        show(to);
        root.scrollIntoView();
      };
      return h("button", { name, disabled: !enabled, onclick }, name);
    };
    return (cursors.length > 0 || next) && h("footer", { class: "row end padded" },
      button("Newer", cursors.length > 0, cursors.slice(0, -1)),
      button("Older", next, [...cursors, next]));
  }
}

function nothingFound(filter) {
  return Object.values(filter).some(Boolean)
    ? emptyState("No refusal matches", "Widen the filters. A prefix must end with a slash.")
    : emptyState("No refusals on record", "Late writes and other refused requests appear here.");
}
