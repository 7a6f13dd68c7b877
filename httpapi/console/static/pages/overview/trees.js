// Says what is the matter with the folders that consumers follow.

import { h } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { adviceLines, endButtons } from "../keys/advice.js";
import { hasFailed, hasFailingTrial, trialsText } from "../keys/canaries.js";
import {
  causeDetails, causeTitle, countCrashed, foldCauses, hiddenReason, isSickness,
} from "../keys/causes.js";
import { changeSummary, countsText, failureOf, howItEnded, isUnfinished } from "../keys/rollout.js";

const DAY_MS = 86_400_000;
const DROPPED = "A consumer that stops reporting has died, or can't use the cluster. " +
  "If that consumer still runs, it may have old values.";
const BAKING = "Baking means that the pipeline watches the consumers for a while, " +
  "and undoes the change if a consumer fails.";

/**
 * Returns one finding for each failing service, one for each folder with another problem, and one
 * for each rollout that its pipeline did not end.
 */
export function treeFindings(context, { rollouts, trees, causes = [], advice = [] }) {
  const statusOf = (prefix) => ({
    ...trees.find((tree) => tree.prefix === prefix),
    prefix,
    rollout: rollouts.find((rollout) => rollout.prefix === prefix),
  });
  // The finding of a service also tells of the folder with its newest listed change. But a rollout
  // that is not to blame keeps a finding, so that its buttons don't look like the way out.
  const told = new Set();
  const serviceFindings = foldCauses(causes, advice).map((cause) => {
    const status = statusOf(cause.rollout?.prefix ?? cause.suspects.at(-1)?.prefix ?? cause.prefix);
    const isApart = told.has(status.prefix) || (!cause.rollout && isUnfinished(status.rollout));
    if (!isApart) told.add(status.prefix);
    return causeFinding(context, cause, isApart ? {} : status);
  });
  // Each layer of a service lists its canary, and the layer with the write tells of the failure.
  const isToldElsewhere = (canary, prefix) => canary.prefix !== prefix &&
    trees.some((tree) => tree.prefix === canary.prefix);
  const isExplained = ({ prefix, state, counts, canaries = [] }) => {
    if (told.has(prefix)) return true;
    const failed = canaries.filter(hasFailed);
    if (failed.some((canary) => !isToldElsewhere(canary, prefix))) return false;
    if (failed.length > 0 && state !== "stuck") return true;
    if (isUnfinished(statusOf(prefix).rollout)) return false;
    const doAllPendingFail = counts.stillFailing === counts.trying + counts.waiting;
    return state === "refused" || doAllPendingFail;
  };
  return [
    ...serviceFindings,
    ...trees.map((tree) => !isExplained(tree) && treeFinding(context, statusOf(tree.prefix))),
    ...rollouts.filter(wasEndedByOthers).sort((a, b) => b.recorded - a.recorded).map(endingFinding),
  ].filter(Boolean);
}

// `status` is that of a folder which has no finding, or empty.
function causeFinding(context, cause, status) {
  const { id, prefix, first, advice } = cause;
  const { canaries, counts } = status;
  const own = status.rollout?.prefix;
  // The card lists the changes, so it needs no link to their history.
  const isNew = ({ text, action }) =>
    action !== "history" && !advice.some((line) => line.text === text);
  return {
    id: `cause ${id}`,
    tone: "danger",
    label: causeLabel(cause),
    title: causeTitle(cause),
    link: href("keys", { key: status.prefix ?? prefix }),
    details: () => [
      first.reason && h("pre", `${first.name}: ${first.reason}`),
      hiddenReason(first),
      causeDetails(context, cause, context.refresh, own),
      trialsText({ canaries, counts }),
      adviceLines(context, (status.advice ?? []).filter(isNew), context.refresh, own),
      counts && countsLine(status),
    ],
    actions: () => endButtons(context, status, context.refresh),
  };
}

function countsLine(status) {
  return h("p", { class: "muted small" }, `Consumers: ${countsText(status) || "none"}`);
}

/**
 * @param {Parameters<typeof isSickness>[0]} cause
 * @returns {string}
 */
function causeLabel(cause) {
  if (isSickness(cause)) return "Unhealthy";
  return countCrashed(cause) > 0 ? "Crashed" : "Refused";
}

// Returns undefined if all is well.
function treeFinding(context, status) {
  const { prefix } = status;
  const headline = headlineOf(status);
  if (!headline) return undefined;
  const [tone, label, title] = headline;
  // A service may need a minute to warm up, so a failed check is no problem until it is sick.
  const isRunning = tone === "accent";
  const isOfCanary = status.canaries?.some(hasFailed); // the last change may be a harmless one
  return {
    id: `tree ${prefix}`,
    section: isRunning ? "running" : undefined,
    tone: isRunning && hasFailingTrial(status) ? "warn" : tone,
    label,
    title,
    link: href("keys", { key: prefix }),
    details: () => [
      trialsText(status),
      adviceLines(context, status.advice ?? [], context.refresh, prefix),
      label === "Dropped" ? h("p", DROPPED) : !isOfCanary && changeSummary(status),
      label === "Baking" && h("p", BAKING),
      countsLine(status),
    ],
    actions: () => endButtons(context, status, context.refresh),
  };
}

// No job's log says how these have ended.
function wasEndedByOthers({ endedBy, at }) {
  return Boolean(endedBy) && Date.now() - Date.parse(at) < DAY_MS;
}

function endingFinding(rollout) {
  const { prefix, phase } = rollout;
  const failure = failureOf(rollout);
  const isKept = phase === "done";
  return {
    id: `ended ${prefix}`,
    section: "ended",
    tone: isKept ? "ok" : "warn",
    label: isKept ? "Done" : "Rolled back",
    title: `A change of ${prefix} was ${isKept ? "rolled out" : "undone"}`,
    link: href("keys", { key: prefix }),
    details: () => [
      h("p", howItEnded(rollout)),
      failure && h("pre", failure),
      hiddenReason(rollout),
      !isKept && h("p", "If the files still have the change, revert or correct it."),
    ],
  };
}

function headlineOf({ prefix, state, counts, rollout, untested, canaries }) {
  if (rollout?.continuedBy) {
    return ["accent", "Continuing", `A node continues the rollout of ${prefix}`];
  }
  if (state === "stuck" && untested) {
    return ["danger", "Untested", `The rollout of ${prefix} has stopped without a result`];
  }
  if (state === "stuck") return ["danger", "Stuck", `The rollout of ${prefix} is stuck`];
  if (canaries?.some(hasFailed)) {
    return ["danger", "Refused", `A change of ${prefix} has failed at its canary`];
  }
  const dropped = counts.dropped > 0 && `${plural(counts.dropped, "consumer")} stopped reporting`;
  if (!["rolling", "refused"].includes(state)) {
    return dropped && ["warn", "Dropped", `${dropped} on ${prefix}`];
  }
  const label = rollout?.phase === "baking" ? "Baking" : "Rolling out";
  // Consumers also try values when they start, or when another of their layers has changed.
  const isChanging = ["rolling", "baking"].includes(rollout?.phase) || counts.waiting > 0;
  const title = isChanging
    ? `A change of ${prefix} is ${label.toLowerCase()}`
    : `${plural(counts.trying, "consumer")} of ${prefix} ${counts.trying === 1 ? "is" : "are"} ` +
      "not healthy yet";
  return dropped ? ["warn", label, `${title}, and ${dropped}`] : ["accent", label, title];
}
