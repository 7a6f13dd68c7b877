// Aborts or accepts a rollout, and says what became of that.

import { confirmDialog, mayOpenDialog } from "../../lib/dialog.js";
import { h } from "../../lib/dom.js";
import { apiPath } from "../../lib/router.js";
import { errorNotice } from "../../lib/ui.js";
import { byline, reasonOf } from "./parts.js";
import { showResult } from "./result.js";
import { abortDiff, treeDiff } from "./treediff.js";
import { checkReason } from "./write.js";

const ENDINGS = {
  abort: { verb: "Abort", noun: "abort", done: "The rollout has ended, and is undone." },
  accept: { verb: "Accept", noun: "acceptance", done: "The rollout has ended. Its values stay." },
};

/**
 * Offers to abort the rollout that has made a listed change, and never a later one.
 * @param {any} context @param {{prefix: string, revision: number}} listed
 */
export async function offerAbort(context, { prefix, revision }) {
  let status;
  try {
    status = await context.client.read(apiPath("rollouts", prefix), { limit: 1 });
  } catch (error) {
    return context.showError(error);
  }
  return status.rollout?.revision === revision && offerEnding(context, status, "abort");
}

/** The request names the token of `rollout`, so it can't end one that has begun since. */
export async function offerEnding(context, { rollout, change }, action) {
  const { client, signal, post } = context;
  const { prefix, token, previous } = rollout;
  const revision = Math.max(rollout.revision, change?.revision ?? 0); // its job may write on
  const { verb, noun } = ENDINGS[action];
  const abort = action === "abort";
  const [from, to] = abort ? [revision, previous] : [previous, revision];
  const keepsLater = abort && Boolean(rollout.stage); // stages outlast later changes
  const preview = () => (keepsLater
    ? abortDiff(client, prefix, rollout.revision)
    : treeDiff(client, prefix, from, to));
  const diff = previous > 0 && await preview().catch(errorNotice);
  if (!mayOpenDialog(signal)) return;

  const requestId = abort ? `${randomId()}-abort` : randomId(); // plans take that for a hotfix
  const request = { body: { token, holder: "console" }, requestId, reason: "" };
  const done = previous > 0 ? ENDINGS[action].done : ENDINGS.accept.done;
  let sent; // a promise, because the dialog can be closed while the request is on its way
  const send = (inDoubt) =>
    (sent = outcomeOf(post(apiPath(action, prefix), request), done, inDoubt));
  await confirmDialog({
    title: `${verb} the rollout of ${prefix}?`,
    body: [
      h("div", h("p", reasonOf(rollout)), byline(rollout)),
      effect(abort, previous, keepsLater && revision > rollout.revision),
      diff,
    ],
    wide: true,
    confirm: `${verb} rollout`,
    danger: abort,
    reason: abort ? "required" : "optional",
    action(reason) {
      checkReason(reason);
      request.reason = reason;
      return send(false);
    },
  });
  // A seal would not do: an abort has two steps, and only a resend finishes the second.
  while (sent) {
    const result = /** @type {any} */ (await sent);
    sent = undefined;
    if (result.outcome === "unknown") await offerResend(result, () => send(true));
    else showResult(context, noun, result);
  }
}

function effect(abort, previous, hasLater) {
  if (!abort) return h("p", "The new values stay, even if a consumer refuses them later.");
  const stops = "The pipeline stops, and its late writes are refused. ";
  if (previous === 0) return h("p", stops, "It has written nothing, so no value changes.");
  return [
    h("p", "The abort counts as a hotfix. Until the files are reverted or corrected, ",
      h("code", "fencekv apply"), " refuses them, also in a retry or with the next merge."),
    h("p", stops, hasLater && "Later changes stay. ", "The old values come back:"),
  ];
}

function offerResend({ detail }, action) {
  const body = [
    h("p", { class: "notice warn", role: "alert" }, detail),
    h("p", "The request may have taken effect. You can send it again, and it counts only once."),
  ];
  return confirmDialog({ title: "The outcome is unknown", body, confirm: "Send again", action });
}

// A refusal is about one copy of a request. It proves nothing if an earlier one is in doubt.
async function outcomeOf(response, done, inDoubt) {
  const { status, outcome, applied, detail, title, holder } = await response.catch(() =>
    ({ outcome: "unknown", detail: "No response came from the node." }));
  if (outcome === "applied" || applied) return { outcome: "applied", detail: done };
  // The browser may have sent two copies, and the first may be the one that holds the lock.
  const busy = status === 429 || status >= 500 || /^rollout (abort|accept)$/.test(holder);
  const certain = outcome && outcome !== "unknown" && !busy && !inDoubt;
  return { outcome: certain ? "not_applied" : "unknown", detail: detail || title };
}

function randomId() {
  return [...crypto.getRandomValues(new Uint32Array(4))].map((n) => n.toString(36)).join("-");
}
