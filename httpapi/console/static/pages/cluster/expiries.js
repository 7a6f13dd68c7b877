// Shows the secrets and client certificates that expire soon. The node decides which these are.

import { h } from "../../lib/dom.js";
import { count, duration, moment } from "../../lib/format.js";
import { badge, when } from "../../lib/ui.js";

const TONES = { expiring: "warn", expired: "danger" }; // the states that need a renewal

/**
 * Returns {list, total}. The status has only the first ones, and no IDs.
 * The total is undefined if the node does not say.
 */
export async function readExpiries({ client, rights, signal }) {
  if (!rights.enforced) return { list: [], total: 0 };
  const { expiring, expiringCount = 0 } = await client.status({ signal });
  if (expiring && (expiringCount === 0 || !rights.can("access"))) {
    return { list: expiring, total: expiringCount };
  }
  if (!rights.can("access")) return { list: [], total: undefined };
  const { expiries = [] } = await client.read("/v1/access", { consistency: "stale", signal });
  const list = expiries.filter(({ state }) => state in TONES);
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

function expiryItem(expiry) {
  const { principal, kind, id } = expiry;
  return h("li",
    h("strong", principal),
    h("span", { class: "muted" }, `${kind} `, id && h("code", id)),
    expiryBadge(expiry),
    h("span", lastUse(expiry)));
}

export function expiryBadge(expiry) {
  const title = expiry.expires && moment(expiry.expires);
  return h("span", { title }, badge(expiryText(expiry), TONES[expiry.state]));
}

export function expiryText({ expires, state }) {
  if (!expires) return "Never expires";
  if (state === "replaced") return "Replaced";
  const left = Date.parse(expires) - Date.now();
  return left > 0 ? `Expires in ${duration(left)}` : `Expired ${duration(-left)} ago`;
}

export function lastUse({ lastUsed }) {
  return lastUsed ? ["Last used ", when(lastUsed)] : "Not known to have been used";
}
