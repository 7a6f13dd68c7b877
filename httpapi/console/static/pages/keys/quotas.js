// Shows how much of its quotas a folder uses, and for how long it keeps its changes.

import { h, render } from "../../lib/dom.js";
import { bytes, count, duration, plural } from "../../lib/format.js";

export const NEARLY_FULL = 0.8; // as in the alert

export class FolderQuotas {
  element = h("div");
  #client;
  #prefix;

  constructor({ client }, prefix) {
    this.#client = client;
    this.#prefix = prefix;
  }

  async read() {
    const prefix = this.#prefix;
    const page = await this.#client.read("/v1/policies", { prefix });
    const covering = page.policies.filter((policy) => prefix.startsWith(policy.prefix));
    render(this.element, covering.length > 0 &&
      h("div", { class: "card padded stack" }, covering.map(policyView)));
  }
}

/** Returns {used, most, text} for each limit of a policy. */
export function limitsOf(policy) {
  const { maxBytes, maxKeys, historyBytes, lockBytes, rolloutBytes, maxLockBytes } = policy;
  const history = historyBytes > 0 ? `, with ${bytes(historyBytes)} of history` : "";
  const limit = (used, most, text) => ({ used, most, text });
  const apart = (used, purpose) => used && maxLockBytes &&
    limit(used, maxLockBytes, `${bytes(used)} of ${bytes(maxLockBytes)} for ${purpose}`);
  return [
    maxBytes &&
      limit(policy.bytes, maxBytes, `${bytes(policy.bytes)} of ${bytes(maxBytes)}${history}`),
    maxKeys && limit(policy.keys, maxKeys, `${count(policy.keys)} of ${plural(maxKeys, "key")}`),
    apart(lockBytes, "locks"),
    apart(rolloutBytes, "rollouts"),
  ].filter(Boolean);
}

function policyView(policy) {
  const { prefix, maxBytes, maxKeys, retentionMs } = policy;
  return h("div", { class: "quota", "data-key": prefix },
    h("h3", maxBytes || maxKeys ? "Quota of " : "History of ", h("code", prefix)),
    limitsOf(policy).map(usage),
    retentionMs && h("p", { class: "muted" }, `Changes are kept for ${duration(retentionMs)}.`));
}

function usage({ used, most, text }) {
  const percent = Math.floor((100 * used) / most);
  const tone = used >= most ? "danger" : used >= NEARLY_FULL * most ? "warn" : "accent";
  return h("div",
    h("p", { class: "row spread" }, h("span", text), h("strong", `${percent} %`)),
    h("div", { class: "meter", "aria-hidden": true },
      h("div", { class: tone, style: { width: `${Math.min(percent, 100)}%` } })));
}
