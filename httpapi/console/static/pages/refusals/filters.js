// The filters of the list. They have the same names in the address and in the API.

import { h } from "../../lib/dom.js";
import { field } from "../../lib/ui.js";

const KINDS = {
  "": "All refusals",
  late: "Late writes",
  "token_required,token_not_issued,token_not_yours": "Missing or wrong token",
  "revision_mismatch,key_not_found": "Failed conditions",
  "lock_held,lock_changed,lock_not_found,not_holder": "Locks and leases",
  "request_mismatch,request_sealed,request_expired,sequence_gap,sequence_passed": "Resends",
  "limit_exceeded": "Limits",
};
const PERIODS = { "": "Any time", "10m": "Last 10 minutes", "1h": "Last hour", "24h": "Last day" };

/** Returns the parameters of the API. Late writes are a kind without codes of its own. */
export function queryOf({ code, since }) {
  return code === "late" ? { late: true, since } : { code, since };
}

export function filterForm(params, onchange) {
  const select = (name, labels) => {
    const chosen = params.get(name) ?? "";
    const options = new Map(Object.entries(labels));
    if (!options.has(chosen)) options.set(chosen, chosen); // from a link
    return h("select", { name }, [...options].map(([value, label]) =>
      h("option", { value, selected: value === chosen }, label)));
  };
  const resource = h("input", {
    name: "resource",
    value: params.get("resource"),
    placeholder: "app/report or app/",
    autocapitalize: "off",
  });
  const onsubmit = (event) => event.preventDefault();
  const form = h("form", { class: "row refusals-filters", onchange, onsubmit },
    field("Key, lock or prefix", resource),
    field("Kind", select("code", KINDS)),
    field("Time", select("since", PERIODS)));
  return { form, values: () => Object.fromEntries(new FormData(form)) };
}
