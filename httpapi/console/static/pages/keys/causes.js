// Shows why consumers fail.

import { h } from "../../lib/dom.js";
import { count, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { madeBy, reasonOf } from "./parts.js";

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
    const why = hidden ? "a possible cause is hidden" : "the cause is not known";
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

export function causeDetails({ rights }, { found, hidden, suspects = [] }) {
  return [
    suspects.map((change) => h("div",
      h("p", found ? "Caused by this change of " : "Possibly caused by this change of ",
        folderLink(rights, change.prefix), ": ", reasonOf(change)),
      madeBy(change))),
    hidden && h("p", "To see all causes, you need the right “read” on the consumers' layers."),
  ];
}

export function folderLink(rights, prefix) {
  if (!rights.can("read", prefix)) return prefix;
  return h("a", { href: href("keys", { key: prefix }) }, prefix);
}
