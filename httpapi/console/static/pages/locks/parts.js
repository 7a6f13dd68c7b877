// The parts that the list and the details of a lock share.

import { copyable } from "../../lib/copy.js";
import { h } from "../../lib/dom.js";
import { count, duration } from "../../lib/format.js";
import { revealName } from "../../lib/reveal.js";
import { href } from "../../lib/router.js";
import { badge } from "../../lib/ui.js";

/** Shows the store's figure. A countdown would be wrong, because the store's clock can stop. */
export function timeLeft({ remainingMs = 0, ttlMs }) {
  const share = Math.max(0, Math.min(1, remainingMs / ttlMs));
  return h("span", { class: `lock-lease ${share < 0.25 ? "warn" : "accent"}` },
    h("span", duration(Math.max(0, remainingMs))),
    h("span", { class: "lock-bar", style: { "--share": `${Math.round(100 * share)}%` } }));
}

/** Long tokens mostly differ in their last digits, so the others are fainter. */
export function token(number) {
  if (!number) return "–";
  const digits = String(number);
  const faint = digits.length > 8 ? digits.slice(0, -4) : "";
  return h("span", { class: "lock-token" },
    copyable(number, [h("span", { class: "muted" }, faint), digits.slice(faint.length)]));
}

/** Points out why the enforced token differs from the issued one. */
export function enforcementBadge({ issued, maxToken, enforcedBy }) {
  if (maxToken < issued) return badge("Behind", "warn");
  return maxToken > issued && enforcedBy?.cause === "revoke" && badge("Revoked", "danger");
}

export function lockLink(resource) {
  return h("a", { class: "mono", href: href("locks", { resource }) }, revealName(resource));
}

/** Links to the queue in which callers wait for any slot of a prefix. */
export function slotQueueLink({ resource, waiting }) {
  return h("a", { href: href("locks", { resource }) }, `${count(waiting)} waiting for ${resource}`);
}

export function staleNotice(ageMs) {
  return ageMs !== undefined && h("aside", { class: "notice warn" },
    h("strong", { role: "status" }, "This may be out of date"),
    h("p", `No leader confirmed it. This node was last up to date ${duration(ageMs)} ago.`));
}

/** `rows` are [key, ...cells]. On a phone, each cell shows the name of its column. */
export function table(label, columns, rows) {
  return h("table", { class: "lock-table", "aria-label": label },
    h("thead", h("tr", columns.map((column) => h("th", { scope: "col" }, column)))),
    h("tbody", rows.map(([key, first, ...cells]) =>
      h("tr", { "data-key": key },
        h("th", { scope: "row" }, first),
        cells.map((cell, i) => h("td", { "data-label": columns[i + 1] }, cell))))));
}
