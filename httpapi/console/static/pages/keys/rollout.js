// Shows whether the consumers of a folder have taken its newest change. The node decides that.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { count, plural, time } from "../../lib/format.js";
import { apiPath } from "../../lib/router.js";
import { badge } from "../../lib/ui.js";
import { adviceLines, endButtons } from "./advice.js";
import { hasFailed, hasFailingTrial, isAboutCanary, trialsText } from "./canaries.js";
import { causeDetails, causeTitle, folderLink, hiddenReason } from "./causes.js";
import { NO_ABORT_REASON, authorOf, madeBy, reasonOf } from "./parts.js";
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
    const { revision, counts, consumers, rollout, change, causes = [], overlapping = [] } = status;
    const { canaries, advice = [] } = status;
    const state = rollout?.continuedBy ? "continued" : change?.state ?? status.state;
    const hasNotice = (cause) => cause && !isAboutCanary(cause, canaries);
    const lines = (test) =>
      adviceLines(this.#context, advice.filter(test), this.#refresh, this.#prefix);
    const remaining = lines((line) => !hasNotice(causes[line.cause - 1]));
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
        causes.map((cause, i) => hasNotice(cause) && h("div", { class: "notice danger" },
          h("strong", causeTitle(cause)), causeDetails(this.#context, cause),
          lines((line) => line.cause === i + 1))),
        overlapping.map((other) => this.#otherRollout(other)),
        (canaries || remaining.length > 0) && h("div", { class: `notice ${toneOf(status)}` },
          canaries && trialsText({ canaries, causes, change }), remaining),
        rollout && !isUnfinished(rollout) && !(change?.revision > rollout.recorded) &&
          ending(rollout)),
      h("ul", { "aria-label": "Consumers" }, consumers.map((each) => consumerItem(each, revision))),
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
  if (!heldBack) return text;
  const work = heldBack.working === 1 ? "works" : "work";
  return `${text} (${count(heldBack.working)} ${work} with the previous values)`;
}

/** Names the change that consumers react to. A rollout that has ended may be long before it. */
export function changeSummary({ change, rollout }) {
  const summary = (made, label) => h("div", h("p", label, reasonOf(made)), madeBy(made));
  return h("div",
    change && summary(change, "Last change: "),
    isUnfinished(rollout) && !change?.rollout && summary(rollout, "Rollout: "));
}

function isUnfinished(rollout) {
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

function consumerItem(consumer, newest) {
  const { name, state, sick, at, lagging, held, crashes, restarted } = consumer;
  const reason = consumer.reason ?? (sick ? "fails its health check" : checkFailureOf(consumer));
  const remarks = [
    state === "waiting" && held && "Held back",
    lagging && "Lagging",
    crashes > 1 ? `Crashed ${count(crashes)} times` : restarted && "Restarted",
    time(at),
  ];
  return h("li",
    h("strong", name),
    stateBadge(state),
    h("p", reason && [reason, h("br")],
      h("span", { class: "muted small" },
        `${remarks.filter(Boolean).join(" · ")} · `, runningValues(consumer, newest))));
}

/**
 * Says why a check has failed that has not made the consumer sick.
 * @param {{state: string, checkFailure?: string}} consumer
 */
function checkFailureOf({ state, checkFailure }) {
  if (!checkFailure) return undefined;
  if (state === "trying") return `has not passed its health check yet: ${checkFailure}`;
  return `has failed some health checks: ${checkFailure}`;
}

// A consumer reports a revision of the store, which can be after the newest change of the folder.
function runningValues(consumer, newest) {
  const { state, sick } = consumer;
  // Unlike a refusal, a failed check doesn't bring the previous values back.
  const [running, runningHeld = []] = sick || state === "trying"
    ? [consumer.revision, consumer.held]
    : [consumer.running, consumer.runningHeld];
  if (!running) return "not yet healthy";
  if (state === "lost") return "died with the new values";
  if (state === "gone") return "has ended";
  const held = runningHeld.filter((change) => change <= running);
  if (state === "healthy") return "has the newest values";
  if (running < newest) return "has earlier values";
  return held.length > 0 ? `lacks ${plural(held.length, "change")}` : "has the newest values";
}

function stateBadge(state) {
  return badge(...(Object.hasOwn(STATES, state) ? STATES[state] : [state]));
}
