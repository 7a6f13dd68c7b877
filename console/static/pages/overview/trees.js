// Says what is the matter with a folder that consumers follow.

import { h } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { changeActions, changeSummary, countsText, whyStuck } from "../keys/rollout.js";

/** Returns a finding, or undefined if all is well. `rollout` is the folder's latest, if any. */
export function treeFinding(context, tree, rollout) {
  const { prefix, counts, refusal } = tree;
  const status = { ...tree, rollout };
  const headline = headlineOf(status);
  if (!headline) return undefined;
  const [tone, label, title] = headline;
  return {
    id: `tree ${prefix}`,
    tone,
    label,
    title,
    link: href("keys", { key: prefix }),
    details: [
      refusal?.reason && h("pre", `${refusal.name}: ${refusal.reason}`),
      h("p", whyStuck(status)),
      label === "Dropped" ? h("p", "Such a consumer may still run, and misses all changes.")
        : changeSummary(status),
      h("p", { class: "muted small" }, `Consumers: ${countsText(counts) || "none"}`),
    ],
    actions: changeActions(context, status, context.refresh),
  };
}

function headlineOf({ prefix, state, counts, refusal, rollout, change }) {
  if (state === "stuck") return ["danger", "Stuck", `A change of ${prefix} is stuck`];
  if (state === "refused") {
    const verb = refusal.state === "lost" ? "has died with" : "refuses";
    const changes = change?.suspect ? "changes" : "change";
    return ["danger", "Refused", `${refusal.name} ${verb} the last ${changes} of ${prefix}`];
  }
  const dropped = counts.dropped > 0 && `${plural(counts.dropped, "consumer")} stopped reporting`;
  if (state !== "rolling") return dropped && ["warn", "Dropped", `${dropped} on ${prefix}`];
  const label = rollout?.phase === "baking" ? "Baking" : "Rolling out";
  const title = `A change of ${prefix} is ${label.toLowerCase()}`;
  return dropped ? ["warn", label, `${title}, and ${dropped}`] : ["accent", label, title];
}
