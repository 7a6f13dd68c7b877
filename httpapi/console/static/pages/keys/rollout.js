// Shows whether the consumers of a folder have taken its newest change. The node decides that.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { numbered } from "../../lib/copy.js";
import { h, render } from "../../lib/dom.js";
import { count, plural, time } from "../../lib/format.js";
import { badge } from "../../lib/ui.js";
import { hasFailed, hasFailingTrial, isAboutCanary, trialsText } from "./canaries.js";
import { causeDetails, causeTitle, folderLink, hiddenReason, undoButtons } from "./causes.js";
import { offerEnding } from "./endrollout.js";
import { authorOf, byline, reasonOf } from "./parts.js";
import { note } from "./value.js";

/** @typedef {{working: number, sickCanaries?: number, lasting?: boolean}} HeldBack */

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
    const path = `/v1/rollouts/${encodeURIComponent(this.#prefix)}`;
    const status = await this.#context.client.read(path, { limit: MAX_CONSUMERS });
    const shown = status.rollout || status.overlapping || status.canaries ||
      status.consumers.length > 0;
    render(this.element, shown && this.#card(status));
  }

  #card(status) {
    const { revision, counts, consumers, rollout, change, causes = [], overlapping = [] } = status;
    const { canaries } = status;
    const state = rollout?.continuedBy ? "continued" : change?.state ?? status.state;
    const stuck = whyStuck(status);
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
        causes.filter((cause) => !isAboutCanary(cause, canaries))
          .map((cause) => this.#cause(inLightOf(status, cause), overlapping)),
        canaries && h("div", { class: `notice ${trialTone(status)}` },
          trialsText(this.#context, { canaries, causes, change }, this.#refresh)),
        overlapping.map((other) => this.#otherRollout(other)),
        stuck &&
          h("div", { class: state === "continued" ? "notice" : "notice danger" },
            h("p", stuck), wayOn(status, isBlamed(counts))),
        rollout && !isUnfinished(rollout) && !(change?.revision > rollout.recorded) &&
          ending(rollout)),
      h("ul", { "aria-label": "Consumers" }, consumers.map((each) => consumerItem(each, revision))),
      hiddenNotes(consumers),
      others > 0 && note(`And ${count(others)} more. Those in trouble come first.`));
  }

  #cause(cause, overlapping) {
    const { rollout } = cause;
    const node = overlapping.find(({ prefix }) => prefix === rollout?.prefix)?.continuedBy;
    const advice = node ? `Node ${node} is about to undo` : "To undo it, abort";
    return h("div", { class: "notice danger row spread" },
      h("div", h("strong", causeTitle(cause)), causeDetails(this.#context, cause),
        rollout && rollout.prefix !== this.#prefix && h("p", advice, " the rollout of ",
          folderLink(this.#context.rights, rollout.prefix), ".")),
      h("div", { class: "row" }, undoButtons(this.#context, cause, this.#refresh)));
  }

  #otherRollout({ prefix, phase, continuedBy }) {
    return h("p", stateBadge(continuedBy ? "continued" : phase),
      " A rollout of ", folderLink(this.#context.rights, prefix), " is unfinished.");
  }
}

function trialTone(status) {
  if (status.canaries.some(hasFailed)) return "danger";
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

/** @param {{counts: any, heldBack?: HeldBack}} status */
export function countsText({ counts, heldBack }) {
  const present = CONSUMER_STATES.filter((each) => counts[each] > 0);
  const text = present.map((each) => `${count(counts[each])} ${each}`).join(" · ");
  if (!heldBack) return text;
  const work = heldBack.working === 1 ? "works" : "work";
  return `${text} (${count(heldBack.working)} ${work} with the previous values)`;
}

/**
 * Drops a cause's doubt about the stuck change, once only the consumers with that change fail.
 * @param {{rollout?: any, heldBack?: HeldBack}} status
 * @param {any} cause
 */
export function inLightOf({ rollout, heldBack }, cause) {
  const isSuspected = cause.suspects?.some(({ revision }) => revision === rollout?.revision);
  return heldBack?.lasting && isSuspected && !cause.found ? { ...cause, noUndo: undefined } : cause;
}

/** Names the change that consumers react to. A rollout that has ended may be long before it. */
export function changeSummary({ change, rollout }) {
  const summary = (made, label) => h("div", h("p", label, reasonOf(made)), byline(made));
  return h("div",
    change && summary(change, "Last change: "),
    isUnfinished(rollout) && !change?.rollout && summary(rollout, "Rollout: "));
}

/** @param {{rollout?: any, counts: any, untested?: {why: string, over?: boolean}}} status */
export function whyStuck({ rollout, counts, untested }) {
  if (rollout?.continuedBy) {
    return `The pipeline is gone, so node ${rollout.continuedBy} continues the rollout.`;
  }
  if (rollout?.phase === "stuck" && untested) {
    return `The change is untested, because ${untested.why}. ` +
      `${untested.over ? "That is over. " : ""}Its values are still in the store.`;
  }
  if (rollout?.phase === "stuck") {
    return "The pipeline died before the rollout ended. Its values are still in the store.";
  }
  return counts.lagging > 0 &&
    `${plural(counts.lagging, "consumer")} did not start using the change within ten minutes.`;
}

/**
 * Says how a stuck rollout can end.
 * @param {Parameters<typeof nextRun>[0] & {rollout?: any}} status
 * @param {boolean} [blamed] whether consumers fail because of its change
 */
export function wayOn(status, blamed = false) {
  const { rollout } = status;
  if (rollout?.phase !== "stuck") return undefined;
  if (rollout.continuedBy) {
    return h("p",
      blamed ? "It is about to undo the change. " : "It will undo the change if that is bad. ",
      h("strong", "Nobody has to act."),
      " An abort, an accept or the next job still wins over the node.");
  }
  const node = whatNodesDo(rollout);
  return [node && h("p", node), nextRun(status, blamed)];
}

/** @param {{unattended?: boolean, obstacle?: string}} rollout */
function whatNodesDo({ unattended, obstacle }) {
  if (obstacle) return `No node continues it, because ${obstacle}.`;
  return unattended &&
    "The leader should continue it. Act only if nothing changes within a minute.";
}

/**
 * Says how a pipeline gets past a stuck rollout.
 * @param {{untested?: {case: string, over?: boolean}, cures?: boolean, heldBack?: HeldBack,
 *   failingChecks?: object}} status
 * @param {boolean} blamed
 */
function nextRun({ untested, cures, heldBack, failingChecks }, blamed) {
  const command = h("code", "fencekv apply");
  if (blamed) return h("p", "Revert or correct the files, and run ", command, " with them.");
  const cureWarning = cures &&
    "A service has recovered with this change, and an abort may make it sick again. ";
  if (heldBack?.lasting) {
    return h("p", h("strong", "The change is probably bad: "), "the health check fails in ",
      `${plural(heldBack.sickCanaries, "consumer")} with it, and passes without it. `, cureWarning,
      cures ? "Correct" : "Revert or correct", " the files, and run ", command,
      " with them. The same files would give the change to further consumers.");
  }
  const isOngoing = untested && !untested.over && untested.case !== "relapse";
  const mustWait = isOngoing || heldBack?.sickCanaries || failingChecks;
  return h("p", cureWarning,
    heldBack?.sickCanaries && "Consumers without the change have just recovered. " +
      "If those with it still fail in 20 seconds, revert it. ",
    mustWait ? "When the consumers work again, run " : "Run ", command,
    " with the same files to continue. With corrected files, you can run it at any time.");
}

/** Offers to end an unfinished rollout. If a right is missing, the node's refusal names it. */
export function endButtons(context, status, refresh) {
  const { prefix, change, rollout, counts, blamed, heldBack, failingChecks } = status;
  if (!isUnfinished(rollout) || !context.rights.can("write", prefix)) return [];
  const button = (text, action) => {
    const onclick = () => offerEnding(context, { rollout, change }, action).finally(refresh);
    const label = `${text} the rollout of ${prefix}`;
    return h("button", { "data-key": text, "aria-label": label, onclick }, text);
  };
  // Accepting would give all consumers what has failed in a stage.
  const failed = blamed || isBlamed(counts) || heldBack?.sickCanaries || failingChecks;
  if (rollout.stage && failed) return [button("Abort", "abort")];
  return [button("Abort", "abort"), button("Accept", "accept")];
}

/** @param {{refused?: number, lost?: number, unrelated?: number}} counts */
function isBlamed({ refused = 0, lost = 0, unrelated = 0 } = {}) {
  return refused + lost > unrelated;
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
    h("p", stateBadge(rollout.phase), " ", howItEnded(rollout), " ", rollout.failure),
    hiddenReason(rollout));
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
  const { state, sick, checkFailure, crashes } = consumer;
  // Unlike a refusal, a failed check doesn't bring the previous values back.
  const failsCheck = sick || (state === "trying" && checkFailure);
  const [running, runningHeld = []] = failsCheck
    ? [consumer.revision, consumer.held]
    : [consumer.running, consumer.runningHeld];
  if (!running) return "not yet healthy";
  const revision = Math.min(running, newest);
  const held = runningHeld.filter((change) => change <= revision);
  const label = failsCheck ? "has revision" : "last healthy with revision";
  if (held.length === 1 && held[0] === revision) {
    return numbered("has the values before revision", revision);
  }
  return [
    numbered(crashes ? "last ran revision" : label, revision),
    held.map((change) => [" ", numbered("without", change)]),
  ];
}

function stateBadge(state) {
  return badge(...(Object.hasOwn(STATES, state) ? STATES[state] : [state]));
}
