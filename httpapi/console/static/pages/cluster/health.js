// Says in words what the answers of the members mean.

import { plural } from "../../lib/format.js";

const DAY_MS = 86_400_000;
const LARGE_LAG = 1000; // entries

const PARTS = { keys: "Keys", retained: "Retained values", fences: "Fences", waiters: "Waiters" };

const STATES = {
  ready: { tone: "ok", label: "Ready" },
  not_ready: {
    tone: "danger",
    label: "Not ready",
    problem: "cannot serve writes or up-to-date reads",
  },
  unreachable: { tone: "danger", label: "No response", problem: "does not respond" },
  unknown: {
    tone: "warn",
    label: "Unknown",
    problem: "runs, but does not report its health. It may have just started",
  },
};

export function stateOf(member) {
  return STATES[member.health] ?? STATES.unknown;
}

// leaderOf returns the member that leads. One that was cut off may still claim an older term.
export function leaderOf(members) {
  const term = Math.max(...members.map((m) => m.status?.term ?? 0));
  const current = (m) => m.health === "ready" || m.status.term === term;
  const claims = members.filter((m) => m.status?.role === "leader" && current(m));
  const witness = members.find((m) => m.health === "ready");
  claims.sort((a, b) => b.status.term - a.status.term);
  return claims[0] ?? members.find((m) => m.name === witness?.status.leaderName);
}

// newestStatus returns the status of the node that has applied most.
export function newestStatus(members) {
  const all = members.map((m) => m.status).filter(Boolean);
  return all.sort((a, b) => b.appliedIndex - a.appliedIndex)[0];
}

// lagOf returns how many log entries a member lacks, if that is known. The leader knows best.
// Without one, the member is compared with the node that is furthest ahead.
export function lagOf(member, members) {
  const leader = leaderOf(members);
  if (member === leader) return 0;
  const reported = leader?.lag?.[member.name];
  if (typeof reported === "number") return reported;
  if (!member.status) return undefined;
  const lag = newestStatus(members).appliedIndex - member.status.appliedIndex;
  const silentMayBeAhead = members.some((m) => !m.status);
  return lag === 0 && silentMayBeAhead ? undefined : lag;
}

// contentsOf says what fills the store.
function contentsOf({ counts, sizes }) {
  const all = `It has ${plural(counts.keys, "key")} and ${plural(counts.fences, "fence")}.`;
  const [largest] = Object.keys(PARTS).sort((a, b) => sizes[b] - sizes[a]);
  return `${PARTS[largest]} take the most space. ${all}`;
}

// verdictOf sums up the whole cluster, as far as the node that asked can see it.
export function verdictOf({ members, node }) {
  const voters = members.filter((m) => m.voter);
  const majority = Math.floor(voters.length / 2) + 1;
  const problems = members.flatMap((m) => problemsOf(m, members).map((p) => `${m.name} ${p}.`));
  const store = newestStatus(members);
  if (store && store.counts.bytes >= 0.8 * store.settings.maxSize) {
    problems.push(`The store is nearly full. ${contentsOf(store)}`);
  }
  if (store?.knownLevel > store?.level && members.every((m) => m.knownLevel > store.level)) {
    problems.push(`Every node supports feature level ${store.knownLevel}, but the cluster still ` +
      `uses level ${store.level}. To finish the upgrade, run fencekv upgrade finalize.`);
  }

  if (!members.some((m) => m.health === "ready")) {
    const reached = voters.filter((m) => m.health !== "unreachable").length;
    let text = `${node} reaches ${reached} of ${voters.length} voters. Writes need ${majority}.`;
    if (reached < majority) text += ` If only ${node} is cut off, the others may still work.`;
    const title = leaderOf(members) ? "Writes do not commit" : "No leader";
    return { tone: "danger", title, text, problems };
  }

  const ready = voters.filter((m) => m.health === "ready").length;
  const spare = ready - majority;
  const margin = spare > 0
    ? `keeps working if it loses ${spare} of them`
    : "stops working if it loses one";
  const text = `${ready} of ${voters.length} voters are ready. The cluster ${margin}.` +
    replicasText(members.filter((m) => m.replica));
  if (problems.length > 0) return { tone: "warn", title: "Needs attention", text, problems };
  return { tone: "ok", title: "Healthy", text, problems };
}

function replicasText(replicas) {
  if (replicas.length === 0) return "";
  const ready = replicas.filter((m) => m.health === "ready").length;
  return ` ${ready} of ${replicas.length} replicas are ready. Writes don't need them.`;
}

function problemsOf(member, members) {
  const { status } = member;
  const problems = [stateOf(member).problem].filter(Boolean);
  if (!status) return problems;
  if (lagOf(member, members) > LARGE_LAG) problems.push("is far behind");
  if (status.storageLow) problems.push("is low on disk space");
  if (status.backup?.failed) problems.push(`could not make a backup: ${status.backup.failed}`);
  if (status.insecure) problems.push("accepts network connections without TLS");
  for (const { kind, message } of status.troubles ?? []) {
    if (kind !== "member") problems.push(`reports: ${message}`); // that member has its own line
  }
  for (const [port, endMs] of Object.entries(status.certificateEndsMs ?? {})) {
    const days = (endMs - status.wallClock.nowMs) / DAY_MS;
    if (days < 0) problems.push(`has an expired ${port} certificate`);
    else if (days < 30) problems.push(`needs a new ${port} certificate in less than 30 days`);
  }
  return problems;
}
