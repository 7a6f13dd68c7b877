// Shows why consumers fail, and offers the undo that the node advises. Nothing is decided here.

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { byline, reasonOf } from "./parts.js";
import { offerTreeUndo } from "./rollback.js";

// Nodes keep their text, because scripts read the JSON.
const PLAIN_REASONS = new Map([
  ["the service is not known to have run for long with any keys",
    "no earlier values are known to be good"],
  ["its keys have been written again since", "a later change has written the same keys"],
  ["no rollback takes back only that change", "a rollback would undo other changes, too"],
]);

export function causeTitle(cause) {
  const { found, hidden, prefix, consumers, partial, first } = cause;
  const crashed = countCrashed(cause);
  const one = consumers === 1;
  const counted = (partial ? "At least " : "") + plural(consumers, "consumer");
  const who = one && !partial ? first.name : counted;
  const haveCrashed = crashed === 1 ? "has crashed" : "have crashed";
  if (isSickness(cause)) {
    const fail = one ? "fails its health check" : "fail their health checks";
    return found ? `${who} ${fail} after a change of ${prefix}` : `${who} of ${prefix} ${fail}`;
  }
  if (!found) {
    const fail = one ? "fails" : "fail";
    const verb = crashed === consumers ? haveCrashed : fail;
    const why = hidden ? "a suspect is hidden" : "the cause is not known";
    return `${who} of ${prefix} ${verb}, and ${why}`;
  }
  const change = `a change of ${prefix}`;
  if (crashed === 0) return `${who} ${one ? "refuses" : "refuse"} ${change}`;
  if (crashed < consumers) {
    return `${who} fail after ${change}, and ${count(crashed)} of them ${haveCrashed}`;
  }
  if (first.crashes > 1) return `${who} ${one ? "keeps" : "keep"} crashing since ${change}`;
  return `${who} ${haveCrashed} after ${change}`;
}

/**
 * Says whether all consumers of a cause run, and fail their health checks.
 * @param {{sick?: number, consumers: number, crashed?: number, first: {crashes?: number}}} cause
 * @returns {boolean}
 */
export function isSickness(cause) {
  return cause.sick === cause.consumers && countCrashed(cause) === 0;
}

/** @param {{crashed?: number}} cause */
export function countCrashed({ crashed = 0 }) {
  return crashed;
}

/**
 * Says which right shows why a consumer or a rollout has failed, if the user lacks it.
 * @param {{hiddenIn?: string}} failed
 */
export function hiddenReason({ hiddenIn }) {
  return hiddenIn && h("p", `To see why, you need the right “read” on ${hiddenIn}.`);
}

export function causeDetails({ rights }, { found, hidden, suspects = [], undo = [], noUndo }) {
  return [
    suspects.map((change) => h("div",
      h("p", found ? "Caused by this change of " : "Possibly caused by this change of ",
        folderLink(rights, change.prefix), ": ", reasonOf(change)),
      byline(change))),
    noUndo && h("p", `No undo is advised, because ${PLAIN_REASONS.get(noUndo) ?? noUndo}.`),
    hidden && h("p", "To see all suspects, you need the right “read” on those prefixes."),
    missingWriteRight(rights, undo),
  ];
}

export function missingWriteRight(rights, undo) {
  const denied = undo.find(({ prefix }) => !rights.can("write", prefix));
  return denied && h("p", `To undo it, you need the right “write” on ${denied.prefix}.`);
}

export function undoButtons(context, { undo = [] }, refresh) {
  return undo.filter(({ prefix }) => context.rights.can("write", prefix)).map(({ prefix, only }) =>
    h("button", {
      "data-key": `undo ${prefix}`,
      "aria-label": `Roll back the bad change of ${prefix}`,
      onclick: () => offerTreeUndo(context, prefix, only).finally(refresh),
    }, undo.length > 1 ? `Roll back ${prefix}` : "Roll back"));
}

export function folderLink(rights, prefix) {
  if (!rights.can("read", prefix)) return prefix;
  return h("a", { href: href("keys", { key: prefix }) }, prefix);
}
