// Shows whether the consumers of a folder have taken its newest change. The node decides that.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { count, time } from "../../lib/format.js";
import { apiPath } from "../../lib/router.js";
import { badge } from "../../lib/ui.js";
import { adviceLines, endButtons } from "./advice.js";
import { hasFailed, hasFailingTrial, trialsText } from "./canaries.js";
import { causeDetails, causeTitle, foldCauses, hiddenReason } from "./causes.js";
import { NO_ABORT_REASON, authorOf, folderLink, keyLinks, madeBy, reasonOf } from "./parts.js";
import { note } from "./value.js";

const MAX_CONSUMERS = 12;

// The states of folders and consumers, and the phases of rollouts.
const STATES = {
  healthy: ["Healthy", "ok"],
  trying: ["Trying", "accent"],
  waiting: ["Waiting", ""],
  refused: ["Refused", "danger"],
  lost: ["Lost", "danger"],
  gone: ["Gone", ""],
  dropped: ["Dropped", "warn"],
  unwatched: ["No consumers", ""],
  rolling: ["Rolling out", "accent"],
  baking: ["Baking", "accent"],
  done: ["Done", "ok"],
  "rolled-back": ["Rolled back", "warn"],
  stuck: ["Stuck", "danger"],
  continued: ["Continuing", "accent"],
  superseded: ["Superseded", ""],
};
const CONDITIONS = { works: ["Works", "ok"], fails: ["Fails", "danger"] };
const CONSUMER_STATES = ["healthy", "trying", "refused", "lost", "waiting", "gone", "dropped"];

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
    const path = apiPath("rollouts", this.#prefix);
    const status = await this.#context.client.read(path, { limit: MAX_CONSUMERS });
    const shown = status.rollout || status.overlapping || status.canaries ||
      status.consumers.length > 0;
    render(this.element, shown && this.#card(status));
  }

  #card(status) {
    const { counts, consumers, rollout, change, causes = [], overlapping = [] } = status;
    const { canaries, advice = [] } = status;
    const state = rollout?.continuedBy ? "continued" : change?.state ?? status.state;
    const remaining =
      adviceLines(this.#context, advice.filter(({ cause }) => !cause), this.#refresh, this.#prefix);
    const present = CONSUMER_STATES.filter((each) => counts[each] > 0);
    const others = present.reduce((sum, each) => sum + counts[each], 0) - consumers.length;
    const part = (each) => h("div", { class: STATES[each][1], style: { flex: counts[each] } });
    return h("div", { class: "card rollout" },
      h("div", { class: "card-header", role: "status" },
        h("div", { class: "row" }, h("h3", "Rollout"),
          stateBadge(state === "rolling" && rollout?.phase === "baking" ? "baking" : state)),
        h("span", { class: "muted small" }, countsText(status))),
      h("div", { class: "stack padded" },
        present.length > 0 &&
          h("div", { class: "meter", "data-key": "meter", "aria-hidden": true }, present.map(part)),
        h("div", { class: "row spread", "data-key": "change" },
          changeSummary(status),
          h("div", { class: "row" }, endButtons(this.#context, status, this.#refresh))),
        isUnfinished(rollout) && rollout.stage && stageLine(rollout.stage),
        foldCauses(causes, advice).map((cause) => h("div", { class: "notice danger" },
          h("strong", causeTitle(cause)),
          causeDetails(this.#context, cause, this.#refresh, this.#prefix))),
        overlapping.map((other) => this.#otherRollout(other)),
        (canaries || remaining.length > 0) && h("div", { class: `notice ${toneOf(status)}` },
          canaries && trialsText({ canaries, counts }), remaining),
        rollout && !isUnfinished(rollout) && !(change?.revision > rollout.recorded) &&
          ending(rollout)),
      h("ul", { "aria-label": "Consumers" }, consumers.map(consumerItem)),
      hiddenNotes(consumers),
      others > 0 && note(`And ${count(others)} more. Those in trouble come first.`));
  }

  #otherRollout({ prefix, phase, continuedBy }) {
    return h("p", stateBadge(continuedBy ? "continued" : phase),
      " A rollout of ", folderLink(this.#context.rights, prefix), " is unfinished.");
  }
}

function toneOf(status) {
  if (status.advice?.[0].code === "stuck" || status.canaries?.some(hasFailed)) return "danger";
  return hasFailingTrial(status) ? "warn" : "";
}

/** @param {{partial?: boolean, hiddenIn?: string}[]} consumers */
function hiddenNotes(consumers) {
  const reports = [...new Set(consumers.map(({ hiddenIn }) => hiddenIn).filter(Boolean))];
  return [
    reports.length > 0 &&
      note(`To see why consumers fail, you need the right “read” on ${reports.join(" and ")}.`),
    consumers.some(({ partial, hiddenIn }) => partial && !hiddenIn) &&
      note("To see the other folders of these consumers, you need the right “read” on each."),
  ];
}

/** @param {{counts: any, heldBack?: {working: number}}} status */
export function countsText({ counts, heldBack }) {
  const present = CONSUMER_STATES.filter((each) => counts[each] > 0);
  const text = present.map((each) => `${count(counts[each])} ${each}`).join(" · ");
  const work = heldBack?.working === 1 ? "works" : "work";
  const working = heldBack ? ` (${count(heldBack.working)} ${work} with the previous values)` : "";
  return text + working + failingText(counts);
}

// Adds up all consumers that fail, if some of those count as waiting or trying.
function failingText(counts) {
  if (!counts.stillFailing) return "";
  const failing = counts.refused + counts.lost + counts.stillFailing;
  if (failing === 1) return ". 1 consumer fails";
  const all = CONSUMER_STATES.reduce((sum, each) => sum + (counts[each] ?? 0), 0);
  return failing === all ? `. All ${count(all)} fail` : `. ${count(failing)} consumers fail`;
}

/** Names the change that consumers react to. A rollout that has ended may be long before it. */
export function changeSummary({ change, rollout }) {
  const summary = (made, label) => h("div", h("p", label, reasonOf(made)), madeBy(made));
  return h("div",
    change && summary(change, "Last change: "),
    isUnfinished(rollout) && !change?.rollout && summary(rollout, "Rollout: "));
}

export function isUnfinished(rollout) {
  return ["rolling", "baking", "stuck"].includes(rollout?.phase);
}

function stageLine({ number, sizes }) {
  return h("p", { "data-key": "stage" },
    `Stage ${number} of ${sizes.length + 1} (${sizes[number - 1] ?? "all"})`);
}

function ending(rollout) {
  return h("div", { "data-key": "ending" },
    h("p", stateBadge(rollout.phase), " ", howItEnded(rollout), " ", failureOf(rollout)),
    hiddenReason(rollout));
}

/** Says why a rollout was undone, unless somebody has aborted it without a reason. */
export function failureOf({ failure }) {
  return failure === NO_ABORT_REASON ? undefined : failure;
}

export function howItEnded(rollout) {
  const { phase, at, reason, endedBy, endedByNode } = rollout;
  const [kept, dropped] = endedByNode ? ["finished", "undone"] : ["accepted", "aborted"];
  const verb = phase === "done" ? kept : dropped;
  return [
    `The rollout ${reason ? `“${reason}” ` : ""}of ${authorOf(rollout)} `,
    endedBy ? `was ${verb} by ${endedBy}` : "has ended",
    endedByNode && ", because its pipeline was gone", ` (${time(at)}).`,
  ];
}

function consumerItem(consumer) {
  const { name, state, condition, at, lagging, crashes, restarted, lacks = [] } = consumer;
  const remarks = [
    lagging && "Lagging",
    crashes > 1 ? `Crashed ${count(crashes)} times` : restarted && "Restarted",
    time(at),
  ];
  // The states of the others already say whether they work.
  const isPending = state === "waiting" || state === "trying";
  return h("li",
    h("strong", name),
    h("div", { class: "row" },
      stateBadge(state), isPending && condition && badge(...CONDITIONS[condition])),
    h("div",
      h("p", failureText(consumer)),
      lacks.map(({ keys, moreKeys, why }) =>
        h("p", "lacks ", keyLinks(keys, moreKeys), ` (${why})`)),
      h("p", { class: "muted small" }, remarks.filter(Boolean).join(" · "))));
}

/** @param {{state: string, reason?: string, sick?: boolean, checkFailure?: string}} consumer */
function failureText({ state, reason, sick, checkFailure }) {
  if (reason) return reason;
  if (sick) return "fails its health check";
  if (!checkFailure) return undefined;
  if (state === "healthy") return `has failed some health checks: ${checkFailure}`;
  return `has not passed its health check yet: ${checkFailure}`;
}

function stateBadge(state) {
  return badge(...(Object.hasOwn(STATES, state) ? STATES[state] : [state]));
}
