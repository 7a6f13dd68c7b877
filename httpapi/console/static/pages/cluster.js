// The Cluster page: how the members are doing, and how much work they do.

import { copyable } from "../lib/copy.js";
import { h, render } from "../lib/dom.js";
import { bytes, count, shortNumber } from "../lib/format.js";
import { emptyState, pageHeader } from "../lib/ui.js";
import { expiriesCard, readExpiries } from "./cluster/expiries.js";
import { leaderOf, newestStatus, verdictOf } from "./cluster/health.js";
import { nodeCard } from "./cluster/nodes.js";
import { plot } from "./cluster/plot.js";
import { Traffic } from "./cluster/traffic.js";

const PLOTS = [
  rate("Requests", ["reads", "Reads", "ok dashed"], ["writes", "Writes", "accent"]),
  rate("Locks", ["grants", "Granted", "accent"]),
  rate("Refusals", ["refusals", "Refused changes", "danger"]),
  latency("Write latency", "writes"),
  latency("Read latency", "reads"),
  latency("Disk latency", "logWrites"),
];

const UNKNOWN = {
  tone: "",
  title: "Health unknown",
  text: "The figures below are from this node's last response.",
  problems: [],
};

export function mount(root, context) {
  const { client, rights, signal, poll } = context;
  const expiries = h("div");
  root.append(pageHeader("Cluster", "The health and the traffic of all nodes."), expiries);
  if (rights.can("metrics") || rights.can("access")) {
    poll(async () => render(expiries, expiriesCard(await readExpiries(context))), 10_000);
  }
  if (!rights.can("metrics")) {
    root.append(h("div", { class: "card" }, emptyState("You may not see the cluster",
      "This page needs the right “metrics”. Ask an administrator for it.")));
    return;
  }
  const view = h("div", { class: "stack" }, h("p", { class: "muted" }, "Asking the nodes…"));
  root.append(view);
  const traffic = new Traffic();
  let health;

  poll(async () => {
    let verdict = UNKNOWN;
    try {
      health = await client.read("/v1/cluster/health", { signal });
      traffic.add(health.members, Date.now());
      verdict = verdictOf(health);
    } finally {
      render(view, health && overview(health, verdict, traffic.points));
    }
  }, 1000);
}

function overview(health, verdict, points) {
  const silent = health.members.filter((member) => !member.traffic).map(({ name }) => name);
  return [
    summary(health.members, verdict),
    h("h2", "Nodes"),
    h("div", { class: "cluster-nodes" }, health.members.map((m) => nodeCard(m, health))),
    h("header",
      h("h2", "Traffic"),
      h("p", { class: "muted" },
        silent.length > 0 ? `All nodes except ${silent.join(", ")}` : "All nodes together",
        ", measured while this page is open. Latencies are estimates.")),
    h("div", { class: "cluster-plots" }, PLOTS.map((each) => plot(each, points, Date.now()))),
  ];
}

function summary(members, { tone, title, text, problems }) {
  const store = newestStatus(members);
  const figures = store && [
    ["Leader", leaderOf(members)?.name ?? "None"],
    ["Term", store.term],
    ["Revision", copyable(store.revision, shortNumber(store.revision))],
    ["Keys", count(store.counts.keys)],
    ["Locks held", count(store.counts.locks)],
    [`Used of ${bytes(store.settings.maxSize)}`, bytes(store.counts.bytes)],
  ];
  return h("section", { class: "card" },
    h("div", { class: `cluster-verdict padded ${tone}`, role: "status" },
      h("h2", title),
      h("p", { class: "muted" }, text),
      problems.length > 0 && [
        h("ul", problems.map((problem) => h("li", problem))),
        h("p", { class: "muted" }, "Run ", h("code", "fencekv doctor"), " to see what to do."),
      ]),
    h("dl", { class: "cluster-figures padded" },
      figures?.map(([name, value]) => h("div", h("dt", name), h("dd", value)))));
}

function rate(title, ...lines) {
  return { title, unit: "per second", lines };
}

function latency(title, name) {
  const median = [`${name}Median`, "Median", "accent"];
  return { title, unit: "ms", lines: [median, [`${name}Slow`, "99th percentile", "warn dashed"]] };
}
