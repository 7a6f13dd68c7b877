// Lists the resources with recent lock events, and first those with late writes.

import { numbered } from "../../lib/copy.js";
import { h, render } from "../../lib/dom.js";
import { time } from "../../lib/format.js";
import { isHidden } from "../../lib/internal.js";
import { href } from "../../lib/router.js";
import { badge, emptyState } from "../../lib/ui.js";
import { DecisionPages } from "../refusals/record.js";

const MAX_SCOPES = 8;
const MAX_ROWS = 12;
const PAGE = 100;

export class Overview {
  resource = "";
  #more = false; // the record has older events than those that were read
  #record;

  constructor(root, context) {
    Object.assign(this, { root, context });
    this.#record = new DecisionPages(context.client);
  }

  async load() {
    const late = await this.#newest({ late: true });
    const locks = await this.#newest({ code: "granted,released,expired,revoked" });
    return { late, locks };
  }

  async #newest(filter) {
    const { rights, signal } = this.context;
    const found = [];
    for (const resource of rights.scopes().slice(0, MAX_SCOPES)) {
      const query = { ...filter, resource, limit: PAGE, consistency: "stale", signal };
      const page = await this.#record.readOne(query);
      found.push(...page.decisions.filter((d) => !isHidden(d.key ?? d.resource)));
      this.#more ||= page.more;
    }
    return found.sort((a, b) => b.seq - a.seq);
  }

  show({ late, locks }) {
    const nothing = emptyState(this.#more ? "Only internal locks lately" : "No locks on record yet",
      "When a worker takes a lock, its timeline appears here. " +
      "The late-worker story makes one in ten seconds, with real requests on a scratch key.");
    render(this.root,
      late.length > 0 && list("Recent late writes", late),
      locks.length > 0 ? list("Recent locks", locks) : h("div", { class: "card" }, nothing));
  }
}

function list(title, decisions) {
  const byResource = Map.groupBy(decisions, (decision) => decision.key ?? decision.resource);
  const headings = ["Resource", "Latest", "Time"].map((text) => h("th", text));
  return h("section", { class: "card tl-overview", "data-key": title },
    h("div", { class: "card-header" }, h("h2", title)),
    h("table",
      h("thead", h("tr", headings)),
      h("tbody", [...byResource].slice(0, MAX_ROWS).map(row))));
}

function row([resource, [latest]]) {
  const refused = latest.outcome === "refused";
  const until = refused && Date.parse(latest.at); // a busy lock has long moved on
  return h("tr", { "data-key": resource },
    h("td", h("a", { class: "mono", href: href("timeline", { resource, until }) }, resource)),
    h("td", refused
      ? [badge("refused", "danger"), " ", latest.token && numbered("token", latest.token)]
      : [badge(latest.code), " ", latest.holder]),
    h("td", { class: "muted" }, time(latest.at)));
}
