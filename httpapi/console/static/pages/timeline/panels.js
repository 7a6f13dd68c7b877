// The text below the chart. It says everything that the chart shows.

import { fact } from "../../lib/copy.js";
import { h } from "../../lib/dom.js";
import { duration, moment, shortNumber } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { announce } from "../../lib/ui.js";
import { icon } from "./chart.js";
import { RECORDS, evidence, sentence } from "./words.js";

export function eventList({ events, lanes }, selected, choose) {
  const row = (event) => {
    const onclick = () => {
      choose(event.position);
      announce(evidence(event).map((pair) => pair.join(": ")).join(". "));
    };
    return h("li", { "data-key": event.position },
      h("button", { "aria-current": event === selected, onclick },
        icon(event.kind),
        h("span", sentence(event),
          event.silentMs && ` It had been silent for at least ${duration(event.silentMs)}.`),
        h("time", { class: "muted small", datetime: event.at }, moment(event.at))));
  };
  const earlier = lanes.flatMap((lane) => lane.leases)
    .filter((lease) => events[lease.from]?.kind !== "granted")
    .map(({ holder, resource, token, grantedAt }) => h("li", { class: "muted padded" },
      `${holder} got the lock on ${resource} with token ${shortNumber(token)} `,
      `on ${moment(grantedAt)}.`));
  return panel("Events, newest first", null,
    h("ol", { class: "tl-events" }, events.toReversed().map(row), earlier));
}

export function evidencePanel(event) {
  const { target, lease } = event;
  const links = target && h("div", { class: "row tl-links" },
    h("a", { href: href("locks", { resource: lease?.resource ?? target }) }, "Lock"),
    h("a", { href: href("keys", { key: target }) }, target.endsWith("/") ? "Folder" : "Key"),
    h("a", { href: href("refusals", { resource: target }) }, "Refusals"));
  return panel("Evidence", links, facts(evidence(event)));
}

export function reachPanel(reach) {
  const since = (at) => (at ? `complete since ${moment(at)}` : "nothing forgotten");
  return panel("How far back the record reaches", null,
    facts(Object.entries(RECORDS).map(([record, name]) => [name, since(reach[record])])),
    h("p", { class: "tl-note muted small" },
      "“Silent” means no write and no renewal. The store can't know why. " +
      "Long gaps are drawn shorter. Times are the leader's, in your time zone."));
}

function panel(title, links, ...content) {
  return h("section", { class: "card", "data-key": title },
    h("div", { class: "card-header" }, h("h2", title), links), content);
}

function facts(pairs) {
  return h("dl", { class: "tl-facts" },
    pairs.map(([name, text]) => [h("dt", name), h("dd", fact(text))]));
}
