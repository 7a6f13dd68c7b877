// Shows the node's advice, and turns its actions into buttons and links. Nothing is decided here.
// The context needs the `actions` of actions.js.

import { h } from "../../lib/dom.js";
import { shellCommand } from "../../lib/format.js";
import { folderLink, keyLink } from "./parts.js";

// The pages have titles for the first two. The third is about a flag, and the others are buttons.
const UNSHOWN = ["failed", "cause", "urgent", "option", "candidate"];

/**
 * Returns a paragraph for each line. `own` is the prefix whose endButtons are beside them.
 * @param {any} context @param {any[]} advice @param {() => unknown} refresh @param {string} [own]
 */
export function adviceLines(context, advice, refresh, own) {
  const isBeside = ({ code, action, prefix }) =>
    prefix === own && (code === "keep" || action === "watch");
  const hasSeveral = advice.filter(({ action }) => action === "rollback").length > 1;
  return advice.filter((line) => !UNSHOWN.includes(line.code) && !isBeside(line))
    .map((line) => adviceLine(context, line, refresh, hasSeveral));
}

function adviceLine(context, line, refresh, hasSeveral) {
  const { code, text, action, prefix, revision, only, key, version } = line;
  const { rights, actions } = context;
  const say = (...rest) => h("p", `${text}: `, rest, ".");
  const offer = (label, name, act) => h("p", { class: "row offer", "data-key": name },
    `${text}:`,
    h("button", { "aria-label": name, onclick: () => act().finally(refresh) }, label));
  if (code === "force" && key && rights.can("write", key)) {
    return offer("Skip the canary", undefined, () => actions.spread(key));
  }
  switch (action) {
    case "rollback":
      if (!rights.can("write", prefix)) return say(`you need the right “write” on ${prefix}`);
      return offer(hasSeveral ? `Roll back ${prefix}` : "Roll back",
        `Roll back the change of ${prefix}`, () => actions.undo(prefix, only));
    case "rollback-key": return say("roll ", keyLink(key, ""), ` back to v${version}`);
    case "delete": return say("delete ", keyLink(key, ""));
    case "spread": return say(`you need the right “write” on ${key}`);
    case "abort": return say("abort the rollout of ", folderLink(rights, prefix));
    case "accept":
      return [
        code === "force" && h("p",
          h("strong", "Accepting gives all consumers the values with which the canary fails.")),
        say(h("code", shellCommand(`fencekv rollout accept --revision ${revision}`, prefix))),
      ];
    default: return prefix ? say("see ", folderLink(rights, prefix)) : h("p", `${text}.`);
  }
}

/** Offers to end an unfinished rollout. If a right is missing, the node's refusal names it. */
export function endButtons(context, { prefix, change, rollout, advice = [] }, refresh) {
  if (!rollout || !context.rights.can("write", prefix)) return [];
  return advice.filter(({ code }) => code === "option").map(({ action }) => {
    const text = action === "abort" ? "Abort" : "Accept";
    const onclick = () => context.actions.end({ rollout, change }, action).finally(refresh);
    const label = `${text} the rollout of ${prefix}`;
    return h("button", { "data-key": text, "aria-label": label, onclick }, text);
  });
}
