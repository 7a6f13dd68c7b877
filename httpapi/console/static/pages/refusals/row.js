// One refusal. It opens to show the evidence.

import { fact } from "../../lib/copy.js";
import { carriesToken } from "../../lib/decisions.js";
import { h } from "../../lib/dom.js";
import { time } from "../../lib/format.js";
import { revealName } from "../../lib/reveal.js";
import { href } from "../../lib/router.js";
import { badge } from "../../lib/ui.js";
import { senderName, whyRefused } from "./wording.js";

export function refusalRow(d, holder, { rights, lookUp }) {
  const resource = d.key ?? d.resource ?? "";
  const sender = senderName({ ...d, holder }) || "anonymous";
  const why = rights.can("read") ? "not on record" : "not in the record that you may read";
  const forgotten = carriesToken(d) && !holder && ` · token ${d.token}, holder ${why}`;
  const link = (text, address) => h("a", { class: "button", href: address }, text);
  const onclick = () => lookUp(d.requestId, d.resource);
  return h("details", { class: "refusal", "data-key": d.seq },
    h("summary", { class: "expander" },
      h("span", { class: "row" },
        h("strong", { class: "mono" }, revealName(resource) || "The store"),
        badge(d.code, d.late ? "danger" : "")),
      h("span", whyRefused(d)),
      h("span", { class: "muted small" },
        d.at && [h("time", { datetime: d.at }, time(d.at)), " · "],
        `${d.op} by ${sender}`, forgotten)),
    h("div", { class: "stack" },
      h("dl", evidence(d).map(([name, value]) => [h("dt", name), h("dd", fact(value))])),
      h("div", { class: "row" },
        resource && link("Timeline", href("timeline", { resource })),
        resource && link("Key", href("keys", { key: resource })),
        d.requestId && h("button", { onclick }, "Look up request"),
        link("What to do", `/problems/${encodeURIComponent(d.code)}`))));
}

function evidence(d) {
  const fence = d.enforcedBy;
  return [
    [d.code === "lock_held" ? "Holder's token" : "Token", d.token],
    ["Enforced token", d.maxToken],
    ["Enforced since", fence && `revision ${fence.revision}`],
    ["Enforced on", fence?.resource],
    ["Issued token", d.issued],
    ["Token is for", d.issuedFor],
    ["Next sequence", d.expectedSequence],
    ["Limit", d.bound],
    ["Sender's reason", d.reason],
    ["Request ID", d.requestId],
    ["Request scope", d.key && d.resource],
    ["Store revision", d.revision],
    ["Exact time", d.at],
  ].filter(([, value]) => value);
}
