// Shows everything about one lock.

import { h, render } from "../../lib/dom.js";
import { count, duration, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, emptyState, pageHeader } from "../../lib/ui.js";
import {
  enforcementBadge, lockLink, slotQueueLink, staleNotice, table, timeLeft, token,
} from "./parts.js";
import { addSlotQueues, currentOrStale, readLock } from "./read.js";
import { isRevocable, revoke } from "./revoke.js";

const SHOWN_WAITERS = 20;
const SHOWN_LOCKS = 20;

const CAUSES = {
  issue: "the grant",
  write: "its first use",
  revoke: "the revoke",
  displace: "a later grant",
  restore: "the restore",
};

export function mountDetail(root, { client, rights, signal, poll }, resource) {
  const header = h("div");
  const outcome = h("div", { class: "lock-outcome", tabindex: -1 });
  const view = h("div", { class: "stack" });
  root.append(header, outcome, view);
  showHeader();
  if (!rights.can("read", resource)) {
    view.append(h("div", { class: "card" }, emptyState("You may not see this lock",
      "You need the right “read” on it. Ask an administrator for it.")));
    return;
  }

  view.append(h("p", { class: "muted loading" }, "Loading…"));
  const refresh = poll(async () => {
    const lock = await currentOrStale(read, signal);
    showHeader(lock);
    render(view, lock ? details(lock) : h("div", { class: "card" },
      emptyState("No such lock", "This node knows no current or recent lock on this resource.")));
  }, 1000);

  async function read(options) {
    const lock = await readLock(client, resource, options);
    if (!lock) return null;
    await addSlotQueues(client, rights, [lock], options);
    if (!lock.held && resource.endsWith("/")) {
      lock.under = await client.listLocks({ ...options, prefix: resource, limit: SHOWN_LOCKS });
    }
    return lock;
  }

  function showHeader(lock) {
    const link = (page, text) => h("a", { class: "button", href: href(page, { resource }) }, text);
    const onclick = () => revoke(client, lock, showOutcome);
    render(header,
      h("a", { href: href("locks") }, "← All locks"),
      pageHeader(resource, null,
        link("timeline", "Timeline"),
        link("refusals", "Refusals"),
        lock && isRevocable(lock) && rights.can("admin", resource) &&
          h("button", { id: "revoke", onclick }, "Revoke…")));
  }

  function showOutcome(notice) {
    outcome.replaceChildren(notice);
    outcome.focus();
    refresh();
  }
}

function details(lock) {
  return [
    staleNotice(lock.ageMs),
    h("div", { class: "lock-cards" },
      lock.under?.locks.length > 0 ? locksUnder(lock) : lease(lock),
      tokens(lock), queue(lock), points(lock)),
  ];
}

// The slots of a prefix, or other locks that keep its waiters out.
function locksUnder({ resource, under: { locks, next } }) {
  const title = "Locks under this prefix";
  const rows = locks.map((lock) =>
    [lock.resource, lockLink(lock.resource), lock.holder, timeLeft(lock)]);
  return card(title, null,
    table(title, ["Resource", "Holder", "Time left"], rows),
    next && note(h("a", { href: href("locks", { prefix: resource }) }, "Show all")));
}

function lease(lock) {
  if (!lock.held) {
    return card("Lease", badge("Not held"),
      note("Nobody holds a lock with exactly this name.",
        lock.issued === 0 && " The lock of a prefix may cover it.",
        lock.required && " Writes always need a token."));
  }
  return card("Lease", badge("Held", "ok"),
    pair(["Holder", lock.holder], ["Time left", timeLeft(lock)]),
    note(`Granted at ${time(lock.grantedAt)}. `,
      `The lease lasts ${duration(lock.ttlMs)} from each renewal.`),
    lock.key && note("When it ends, the key ",
      h("a", { href: href("keys", { key: lock.key }) }, lock.key), " is deleted."));
}

function tokens(lock) {
  const { issued, maxToken, enforcedBy: by } = lock;
  const late = lock.tokens
    .filter((each) => !each.retired && each.token >= maxToken && each.token !== lock.token)
    .map((each) => `${each.holder} (token ${each.token})`);
  return card("Tokens", enforcementBadge(lock),
    pair(["Issued", token(issued)], ["Enforced", token(maxToken)]),
    note(
      maxToken > 0 ? "Writes below the enforced token are refused" : "No token is enforced yet",
      by?.at && `, since ${CAUSES[by.cause] ?? by.cause} at ${time(by.at)}`,
      by?.resource && by.resource !== lock.resource &&
        [" on ", h("a", { href: href("locks", { resource: by.resource }) }, by.resource)],
      ".",
      lock.held && maxToken < issued && " The issued token is enforced from its first use.",
      late.length > 0 && h("strong", `${late.join(", ")} can still write.`)));
}

function queue({ waiters, waiting, slotQueue }) {
  const forSlot = slotQueue && note(slotQueueLink(slotQueue));
  if (waiters.length === 0) {
    return card("Queue", null, forSlot ?? note("Nobody is waiting for this lock."));
  }
  const rows = waiters.slice(0, SHOWN_WAITERS).map(({ holder, remainingMs, ttlMs }, i) =>
    [i, `${i + 1}. ${holder}`, duration(remainingMs), duration(ttlMs)]);
  return card("Queue", badge(`${count(waiting)} waiting`),
    table("Queue", ["Waiter", "Gives up in", "Lease"], rows),
    waiting > rows.length && note(`And ${count(waiting - rows.length)} more.`),
    forSlot);
}

function points(lock) {
  const title = "Enforcement points";
  if (lock.points.length === 0) {
    return card(title, null,
      note("No other store, such as a database, has reported which token it enforces."));
  }
  // After a revoke, maxToken is above the issued token, which other stores still accept.
  const isBehind = (point) => point.token < Math.max(lock.issued, lock.maxToken);
  const rows = lock.points.map((point) => [
    point.point,
    point.point,
    [token(point.token), " ", isBehind(point) ? badge("Behind", "warn") : badge("Current", "ok")],
    time(point.at),
  ]);
  return card(title, null,
    table(title, ["Store", "Reported token", "Reported at"], rows),
    lock.points.some(isBehind) && note("A late worker may still write to a store that is behind."));
}

function card(title, mark, ...content) {
  return h("section", { class: "card", "data-key": title },
    h("div", { class: "card-header" }, h("h2", title), mark),
    content);
}

function pair(...figures) {
  return h("dl", { class: "lock-pair" }, figures.map(([name, value]) =>
    h("div", h("dt", { class: "muted small" }, name), h("dd", value))));
}

function note(...text) {
  return h("p", { class: "muted padded" }, text);
}
