// Turns a page of GET /v1/timeline into lanes. It knows neither pixels nor the DOM.
//
// Spans run from one event to another, by index. -1 is "before this page", and the number of
// events is "after this page".

import { LEASE_ENDED, carriesToken } from "../../lib/decisions.js";
import { actorOf } from "../../lib/people.js";
import { covers } from "../../lib/rights.js";

const LEASE_ENDS = ["released", "expired", "revoked"];

export function buildModel(resource, page) {
  const leases = new Map(page.leases.map((lease) => [lease.token, { ...lease }]));
  const events = causesFirst(page.events).map((event, index) => readEvent(event, index, leases));
  const lanes = new Map();
  for (const lease of leases.values()) {
    const lane = laneFor(lanes, lease.holder, lease.resource);
    lease.lane = lane;
    const span = leaseSpan(lease, events, page.later === 0);
    if (span) lane.leases.push({ ...lease, ...span });
    // A holder of a larger lock may have written keys that this page doesn't show.
    const seesAllWrites = covers(resource, lease.resource) && !page.reach.lastKey;
    const silence = seesAllWrites && silenceOf(lease, events, page);
    if (silence) lane.silences.push(silence);
  }
  for (const event of events) {
    event.lane = event.lease?.lane ?? laneWithoutLease(lanes, event);
  }
  for (const event of events) {
    const { lane, lease, kind } = event;
    if (lease && ["granted", "written"].includes(kind)) nameAfter(lane, actorOf(event), resource);
  }
  const used = (lane) => lane.leases.length > 0 || events.some((event) => event.lane === lane);
  return {
    resource,
    events,
    lanes: [...lanes.values()].filter(used),
    fences: fenceSpans(resource, events),
    forgotten: forgottenSpan(events, page.reach),
    live: page.later === 0,
  };
}

// The key of a lease changes at the revision of the grant or the end, and the node lists it first.
function causesFirst(listed) {
  const events = [...listed];
  for (let i = 1; i < events.length; i++) {
    const [write, cause] = [listed[i - 1], listed[i]];
    const changesLease = cause.code === "granted" || LEASE_ENDS.includes(cause.code);
    if (changesLease && write.outcome === "applied" && write.revision === cause.revision) {
      [events[i - 1], events[i]] = [cause, write];
    }
  }
  return events;
}

function kindOf(event) {
  if (event.outcome === "refused") return event.late ? "late" : "refused";
  return event.code === "deleted" ? "written" : event.code;
}

function readEvent(event, index, leases) {
  const refused = event.outcome === "refused";
  const target = event.key ?? event.resource ?? "";
  const ownsToken = refused ? carriesToken(event) : Boolean(event.token);
  const found = ownsToken && leases.get(event.token);
  const lease = found && covers(found.resource, target) ? found : undefined;
  // The holder in a refusal is the one who has the lock, not the one who was refused.
  const holder = lease?.holder ?? (refused ? undefined : event.holder);
  const ms = Date.parse(event.at);
  // The store deletes the key of a lease under the holder's token, but the holder sends nothing.
  if (event.code === "deleted" && event.reason === LEASE_ENDED && lease?.endedAt === event.at) {
    return { ...event, index, kind: "cleared", ms, target, holder };
  }
  return { ...event, index, kind: kindOf(event), ms, target, ownsToken, lease, holder };
}

function laneFor(lanes, name, note) {
  const id = JSON.stringify([name, note]);
  if (!lanes.has(id)) lanes.set(id, { name, note, leases: [], silences: [] });
  return lanes.get(id);
}

// By default, a holder is named host:pid, which does not tell readers who it was.
function nameAfter(lane, author, resource) {
  if (author && !lane.renamed && /:\d+$/.test(lane.name)) {
    const note = lane.note === resource ? lane.name : lane.note;
    Object.assign(lane, { name: author, note, renamed: true });
  }
}

// Returns nothing for what the store or an administrator did. That belongs in the store's lane.
function laneWithoutLease(lanes, event) {
  if (["cleared", "revoked", "required", "restored"].includes(event.kind)) return undefined;
  if (event.holder) return laneFor(lanes, event.holder, "grant not on record");
  if (event.ownsToken) return laneFor(lanes, `token ${event.token}`, "holder not on record");
  return laneFor(lanes, "Other callers", "");
}

function leaseSpan(lease, events, live) {
  const own = events.filter((event) => event.lease === lease);
  const grant = own.find((event) => event.kind === "granted");
  const end = own.find((event) => LEASE_ENDS.includes(event.kind)) ??
    events.find((event) => event.kind === "restored" && event.at === lease.endedAt);
  if (!lease.grantedAt || !lease.state) return undefined; // one of its ends is forgotten
  if (!grant && !end && lease.endedAt <= events[0]?.at) return undefined;
  if (!grant && !live && lease.grantedAt > events.at(-1)?.at) return undefined;
  return {
    from: grant?.index ?? indexAt(events, Date.parse(lease.grantedAt)),
    to: end?.index ?? events.length,
  };
}

// Returns the time before a late write in which the holder is known not to have written or
// renewed. Renewals aren't recorded, but a lease only runs out after a whole length without one.
function silenceOf(lease, events, { leases, reach }) {
  const own = events.filter((event) => event.lease === lease);
  const expiry = own.find((event) => event.kind === "expired");
  const late = own.find((event) => event.kind === "late");
  if (!expiry || !late || late.index < expiry.index) return undefined;
  // A refused renewal or release does not say whose lease it was about.
  const mayBeOwn = (event) => (event.lease === lease && event !== expiry) ||
    (event.code === "not_holder" && event.target === lease.resource);
  const last = events.slice(0, late.index).findLast(mayBeOwn) ?? events[0];
  const known = [last.lastAt ?? last.at, reach.writes, reach.refusals].filter(Boolean);
  const since = Math.max(expiry.ms - expiry.ttlMs, ...known.map(Date.parse));
  const heldAnother = leases.some(({ holder, token, grantedAt, endedAt }) =>
    holder === lease.holder && token !== lease.token &&
    !(Date.parse(grantedAt) > late.ms || Date.parse(endedAt) < since));
  if (since >= late.ms || heldAnother) return undefined;
  late.silentMs = late.ms - since;
  return { from: Math.max(last.index, indexAt(events, since)), to: late.index, ms: late.silentMs };
}

// Returns the place of a time among the events, as an index with a fraction.
function indexAt(events, ms) {
  const next = events.findIndex((event) => event.ms >= ms);
  if (next < 0) return events.length - 0.5;
  if (events[next].ms === ms) return next;
  if (next === 0) return -1;
  return next - (events[next].ms - ms) / (events[next].ms - events[next - 1].ms);
}

// Returns the lowest token that the whole resource accepted, step by step.
function fenceSpans(resource, events) {
  const spans = [];
  for (const event of events) {
    const token = fenceShownBy(event, resource);
    const last = spans.at(-1);
    if (token > (last?.token ?? 0)) {
      if (last) last.to = event.index;
      spans.push({ token, from: event.index, to: events.length });
    }
  }
  return spans;
}

function fenceShownBy(event, resource) {
  if (event.kind === "restored") return event.maxToken;
  if (event.kind === "written") {
    return covers(event.lease?.resource ?? event.target, resource) ? event.token : 0;
  }
  return covers(event.enforcedBy?.resource ?? event.target, resource) ? event.maxToken : 0;
}

// Returns the part of the page in which events may be missing.
function forgottenSpan(events, reach) {
  const records = ["writes", "locks", "refusals", "administration"]
    .filter((record) => reach[record] > events[0]?.at);
  if (records.length === 0) return undefined;
  const until = Math.max(...records.map((record) => Date.parse(reach[record])));
  return { records, from: -1, to: indexAt(events, until) };
}
