// Says in words what the chart draws.

import { whyLate } from "../../lib/decisions.js";
import { duration, moment, shortNumber } from "../../lib/format.js";
import { actorOf } from "../../lib/people.js";

export const RECORDS = {
  writes: "writes",
  locks: "lock events",
  refusals: "refusals",
  administration: "revokes and restores",
};

// Keeps both ends of a name, because those of workers often differ only at the end.
export function shorten(name, most) {
  const letters = [...name];
  if (letters.length <= most) return name;
  const half = Math.floor(most / 2);
  return [...letters.slice(0, half), "…", ...letters.slice(half + 1 - most)].join("");
}

// Returns the few words beside the mark of an event.
export function caption(event) {
  const times = event.count > 1 ? ` ×${event.count}` : "";
  switch (event.kind) {
    case "granted": return `gets token ${shortNumber(event.token)}`;
    case "written": return (event.code === "deleted" && !times ? "deletes" : "writes") + times;
    case "released": return "releases";
    case "expired": return "lease expires";
    case "cleared": return "key deleted";
    case "late": return `writes ${withToken(event)}${times}`;
    case "refused": return event.code + times;
    default: return event.kind;
  }
}

export function sentence(event) {
  const given = event.reason && event.kind !== "cleared";
  return whatHappened(event) + (given ? ` Reason: “${event.reason}”` : "");
}

function whatHappened(event) {
  const { target, count } = event;
  const token = event.token && shortNumber(event.token);
  const author = actorOf(event) || undefined;
  const who = event.holder ?? author ?? "Somebody";
  const sender = author && author !== who ? `${author} (${who})` : who;
  const administrator = author ?? "An administrator";
  const times = count > 1 ? ` ${count} times` : "";
  switch (event.kind) {
    case "granted":
      return `${sender} got the lock on ${target} with token ${token}.`;
    case "written":
      return `${sender} ${change(event)} ${token ? `with token ${token}` : "without a token"}.`;
    case "released":
      return `${sender} released the lock on ${target}.`;
    case "expired":
      return `The lease of ${who} expired after ${duration(event.ttlMs)} without a renewal.`;
    case "cleared":
      return `The store deleted ${target}, because the lease of ${who} had ended.`;
    case "revoked":
      return `${administrator} revoked the lock ${token ? `of ${who} ` : ""}on ${target}.`;
    case "required":
      return `${administrator} made ${target} require a token.`;
    case "restored":
      return `${administrator} restored a backup. All earlier tokens became stale.`;
    case "late":
      return `A late write ${event.holder ? `of ${who} ` : ""}${withToken(event)} ` +
        `was refused${times}, because ${whyLate(event)}.` +
        (event.applied ? " An earlier copy of the same request had taken effect." : "");
    default:
      return `A request (${event.op}) for ${target} was refused${times}: ${event.code}.`;
  }
}

// The token is hidden if a transaction failed on a key that the user may not read.
function withToken({ token }) {
  return token ? `with token ${shortNumber(token)}` : "with a hidden token";
}

function change({ code, count, target }) {
  if (count > 1) return `changed ${target} and ${count - 1} more in one transaction`;
  return `${code === "deleted" ? "deleted" : "wrote"} ${target}`;
}

// Returns the recorded facts of an event, as pairs of a name and a text.
export function evidence(event) {
  const { lease, enforcedBy: fence } = event;
  const refused = event.outcome === "refused";
  return [
    ["Time", moment(event.at)],
    ["Last repeat", event.lastAt && moment(event.lastAt)],
    ["Resource", event.target],
    ["Response", refused && event.code],
    ["Token", event.token],
    ["Enforced token", event.maxToken],
    ["Fence raised", fence?.at && `${duration(event.ms - Date.parse(fence.at))} earlier`],
    ["Lease", event.ttlMs && duration(event.ttlMs)],
    ["Lease ended", refused && lease?.endedAt && `${moment(lease.endedAt)} (${lease.state})`],
    ["Silent for", event.silentMs && `at least ${duration(event.silentMs)}`],
    ["Took effect earlier", event.applied && `at revision ${event.applied.revision}`],
    ["Version", event.version],
    ["Revision", event.revision],
    ["Sent by", actorOf(event)],
    ["Reason", event.reason],
    ["Request ID", event.requestId],
  ].filter(([, value]) => value);
}
