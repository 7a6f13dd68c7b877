// Shows a card for each member.

import { h } from "../../lib/dom.js";
import { bytes, count, duration } from "../../lib/format.js";
import { badge } from "../../lib/ui.js";
import { lagOf, leaderOf, stateOf } from "./health.js";

export function nodeCard(member, { members, node }) {
  const { status } = member;
  const { label, tone } = stateOf(member);
  const leads = member === leaderOf(members);
  const ownRole = member.replica ? "replica" : status?.role.replace("leader", "former leader");
  const role = leads ? "leader" : ownRole;
  const facts = [
    ["Lag", lagText(lagOf(member, members))],
    ["Leader contact", status && !leads && `${duration(status.lastContactMs)} ago`],
    ["Free disk space", status?.freeSpace && bytes(status.freeSpace)],
    ["Version", status?.build ?? member.build],
  ];
  return h("section", { class: "card node-card", "data-key": member.name },
    h("div", { class: "card-header" },
      h("div", { class: "row" },
        h("h3", member.name),
        role && badge(role[0].toUpperCase() + role.slice(1), leads ? "accent" : ""),
        !member.voter && !member.replica && badge("No vote")),
      badge(label, tone)),
    h("dl", { class: "padded" },
      facts.map(([name, value]) => [h("dt", name), h("dd", value || "–")])),
    h("p", { class: "muted small" }, member.httpAddress, member.name === node && " · this node"));
}

function lagText(entries) {
  if (entries === undefined) return "Unknown";
  if (entries === 0) return "None";
  return `${count(entries)} ${entries === 1 ? "entry" : "entries"}`;
}
