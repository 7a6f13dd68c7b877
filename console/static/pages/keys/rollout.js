// Shows whether the consumers of a folder have taken its newest change. The node decides that.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { count, time } from "../../lib/format.js";
import { ifSupported } from "../../lib/supported.js";
import { badge } from "../../lib/ui.js";
import { authorOf, keyLink, reasonOf } from "./parts.js";
import { offerTreeRollback } from "./rollback.js";
import { note } from "./value.js";

const MAX_CONSUMERS = 12;
const MAX_ROLLOUTS = 10;

// The states of folders and consumers, and the phases of rollouts.
const STATES = {
  healthy: ["Healthy", "ok"],
  trying: ["Trying", "accent"],
  waiting: ["Waiting", ""],
  refused: ["Refused", "danger"],
  lost: ["Lost", "danger"],
  gone: ["Gone", ""],
  unwatched: ["No consumers", ""],
  rolling: ["Rolling out", "accent"],
  baking: ["Baking", "accent"],
  done: ["Done", "ok"],
  "rolled-back": ["Rolled back", "warn"],
  stuck: ["Stuck", "danger"],
  superseded: ["Superseded", ""],
};
const CONSUMER_STATES = ["healthy", "trying", "refused", "lost", "waiting", "gone"];

export class Rollout {
  element = h("div");
  #context;
  #prefix;
  #refresh;

  constructor(context, prefix, refresh) {
    this.#context = context;
    this.#prefix = prefix;
    this.#refresh = refresh;
  }

  async read() {
    const path = `/v1/rollouts/${encodeURIComponent(this.#prefix)}`;
    const status = await ifSupported(this.#context.client.read(path, { limit: MAX_CONSUMERS }));
    const shown = status && (status.rollout || status.state !== "unwatched");
    render(this.element, shown && this.#card(status));
  }

  #card({ state, revision, counts, consumers, rollout }) {
    const present = CONSUMER_STATES.filter((each) => counts[each] > 0);
    const others = present.reduce((sum, each) => sum + counts[each], 0) - consumers.length;
    const part = (each) => h("div", { class: STATES[each][1], style: { flex: counts[each] } });
    return h("div", { class: "card rollout" },
      h("div", { class: "card-header", role: "status" },
        h("div", { class: "row" }, h("h3", "Rollout"), stateBadge(state)),
        h("span", { class: "muted small" },
          present.map((each) => `${count(counts[each])} ${each}`).join(" · "))),
      h("div", { class: "stack padded" },
        present.length > 0 &&
          h("div", { class: "meter", "data-key": "meter", "aria-hidden": true }, present.map(part)),
        rollout && summary(rollout, state),
        rollout?.phase === "stuck" && this.#stuck(rollout)),
      h("ul", { "aria-label": "Consumers" }, consumers.map((each) => consumerItem(each, revision))),
      others > 0 && note(`And ${count(others)} more. Those in trouble come first.`));
  }

  #stuck({ prefix, previous }) {
    const onclick = () => offerTreeRollback(this.#context, prefix, previous).finally(this.#refresh);
    return h("div", { class: "notice danger row spread", "data-key": "stuck" },
      h("div",
        h("strong", "The pipeline died before the rollout ended"),
        h("p", "Its values are still in the store. Roll back, or keep them with ",
          h("code", "fencekv rollout accept"), ".")),
      previous > 0 && this.#context.rights.can("write", prefix) &&
        h("button", { "aria-label": "Roll back the rollout", onclick }, "Roll back"));
  }
}

/** Lists the rollouts of all folders that have not ended. */
export class RolloutList {
  element = h("div", { class: "rollout-list" });
  #client;

  constructor({ client }) {
    this.#client = client;
  }

  async read() {
    const { rollouts = [] } = (await ifSupported(this.#client.read("/v1/rollouts"))) ?? {};
    const open = rollouts.filter(({ phase }) => ["stuck", "rolling", "baking"].includes(phase));
    render(this.element, open.length > 0 && h("div", { class: "card rollout" },
      h("div", { class: "card-header" }, h("h2", "Unfinished rollouts")),
      h("ul", open.slice(0, MAX_ROLLOUTS).map((rollout) => h("li", { "data-key": rollout.prefix },
        keyLink(rollout.prefix, ""),
        stateBadge(rollout.phase),
        h("p", reasonOf(rollout), ` (${authorOf(rollout)})`)))),
      open.length > MAX_ROLLOUTS && note(`And ${count(open.length - MAX_ROLLOUTS)} more.`)));
  }
}

function summary(rollout, state) {
  const { phase, at, revision, failure } = rollout;
  return h("div", { "data-key": "summary" },
    h("p", reasonOf(rollout), " ", phase !== state && stateBadge(phase)),
    h("p", { class: "muted small" },
      [authorOf(rollout), at && time(at), `revision ${revision}`].filter(Boolean).join(" · ")),
    failure && h("p", failure));
}

// A consumer reports a revision of the store, which can be after the newest change of the folder.
function consumerItem({ name, state, running, reason }, newest) {
  return h("li",
    h("strong", name),
    stateBadge(state),
    h("p", reason && [reason, h("br")],
      h("span", { class: "muted small" },
        running ? `Last healthy with revision ${Math.min(running, newest)}` : "Not yet healthy")));
}

function stateBadge(state) {
  return badge(...(Object.hasOwn(STATES, state) ? STATES[state] : [state]));
}
