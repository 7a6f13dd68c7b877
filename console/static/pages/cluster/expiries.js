// Shows the secrets and client certificates that expire soon. The node decides which these are.

import { h } from "../../lib/dom.js";
import { count, duration, time } from "../../lib/format.js";
import { badge } from "../../lib/ui.js";

/** Returns {list, total}. The status has only the first ones, and no IDs. */
export async function readExpiries({ client, rights, signal }) {
  const { expiring = [], expiringCount = 0 } = await client.status({ signal });
  const none = rights.can("metrics") && expiringCount === 0;
  if (none || !rights.can("access")) return { list: expiring, total: expiringCount };
  const { expiries = [] } = await client.read("/v1/access", { consistency: "stale", signal });
  const list = expiries.filter(({ state }) => state === "expiring");
  return { list, total: list.length };
}

export function expiriesCard({ list, total }) {
  const others = total - list.length;
  return total > 0 && h("section", { class: "card expiries", "data-key": "expiries" },
    h("div", { class: "card-header" },
      h("h2", "Credentials that expire soon"),
      h("span", { class: "muted small" }, "The last use can lag by ten minutes")),
    h("ul", list.map(expiryItem)),
    others > 0 && h("p", { class: "muted padded" },
      `And ${count(others)} more. To see all, you need the right “access”.`));
}

function expiryItem({ principal, kind, id, expires, lastUsed }) {
  const left = duration(Math.max(0, Date.parse(expires) - Date.now()));
  return h("li",
    h("strong", principal),
    h("span", { class: "muted" }, `${kind} `, id && h("code", id)),
    h("time", { datetime: expires, title: expires }, badge(`Expires in ${left}`, "warn")),
    h("span", lastUsed ? `Last used ${time(lastUsed)}` : "No use on record"));
}
