// Lists locks, one page at a time.

import { h, render } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { href, replaceParams } from "../../lib/router.js";
import { emptyState, filterInput, pageHeader } from "../../lib/ui.js";
import {
  enforcementBadge, lockLink, slotQueueLink, staleNotice, table, timeLeft, token,
} from "./parts.js";
import { addSlotQueues, currentOrStale, readPage } from "./read.js";

const COLUMNS = ["Resource", "Holder", "Time left", "Issued token", "Enforced token", "Queue"];

export function mountList(root, { client, rights, params, signal, poll }) {
  root.append(pageHeader("Locks", "Who holds each lock, and which token the store enforces."));
  const scopes = rights.scopes("read");
  if (scopes.length === 0) {
    root.append(h("div", { class: "card" }, emptyState("You may not see any locks",
      "This page needs the right “read”. Ask an administrator for it.")));
    return;
  }

  let filter = {
    prefix: params.get("prefix") ?? "",
    all: params.has("all"),
    after: params.get("after") ?? "",
  };
  const view = h("div", { class: "stack" }, h("p", { class: "muted loading" }, "Loading…"));
  const refresh = poll(async () => {
    const asked = filter;
    const page = await currentOrStale(async (options) => {
      const found = await readPage(client, scopes, asked, options);
      await addSlotQueues(client, rights, found.locks, options);
      return found;
    }, signal);
    if (asked === filter) render(view, results(page, filter, scopes));
  }, 1000);

  function change(fields) {
    filter = { ...filter, ...fields, after: "" };
    replaceParams(filter);
    refresh();
  }
  root.append(filters(filter, change), view);
}

function filters({ prefix, all }, change) {
  const onchange = ({ target }) => change({ all: target.checked });
  return h("div", { class: "row lock-filters" },
    filterInput("Filter by prefix", prefix, (text) => change({ prefix: text })),
    h("label", { class: "row" },
      h("input", { type: "checkbox", checked: all, onchange }),
      "Include locks that nobody holds"));
}

function results({ locks, next, ageMs }, filter, scopes) {
  const link = (text, after) =>
    h("a", { class: "button", "data-key": text, href: href("locks", { ...filter, after }) }, text);
  return [
    staleNotice(ageMs),
    h("section", { class: "card" },
      locks.length > 0 ? table("Locks", COLUMNS, locks.map(row)) : nothing(filter)),
    h("div", { class: "row end" },
      filter.after && link("First page", ""),
      next && link("Next page", next)),
    !scopes.includes("") && h("p", { class: "muted" }, `You may read only: ${scopes.join(", ")}`),
  ];
}

function row(lock) {
  const { resource, held, waiting, slotQueue } = lock;
  const muted = (text) => h("span", { class: "muted" }, text);
  return [
    resource,
    lockLink(resource),
    held ? lock.holder : muted("Not held"),
    held ? timeLeft(lock) : muted("–"),
    token(lock.issued),
    [token(lock.maxToken), " ", enforcementBadge(lock)],
    [
      waiting > 0 ? `${count(waiting)} waiting` : !slotQueue && muted("Empty"),
      slotQueue && h("div", slotQueueLink(slotQueue)),
    ],
  ];
}

function nothing({ prefix, after }) {
  if (after) return emptyState("No more locks", "Go back to the first page.");
  if (prefix) return emptyState("No lock matches", "Try a shorter prefix.");
  return emptyState("Nobody holds a lock",
    "A lock appears here as soon as somebody takes it. To try that, run:",
    h("code", "fencekv lock jobs/report -- sleep 60"));
}
