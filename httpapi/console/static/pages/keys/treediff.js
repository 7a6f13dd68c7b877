// Shows how the keys of a folder differ between two revisions.

import { h, render } from "../../lib/dom.js";
import { revealName } from "../../lib/reveal.js";
import { errorNotice } from "../../lib/ui.js";
import { Pages, actionBadge } from "./parts.js";
import { ABSENT, decodeVersion, diffView, maskedKeys, note, readVersion } from "./value.js";

const PAGE = 10;

/** Resolves to an element with the first keys, which reads the others when the user asks. */
export function treeDiff(client, prefix, from, to) {
  return pagedDiff(client, prefix, async (after) => {
    const query = { prefix, from, to, after, values: true, limit: PAGE };
    const { keys, next } = await client.read("/v1/diff", query);
    return { keys: await withValues(keys, (key, side) => decodeVersion(side)), next };
  });
}

/** Is treeDiff for the keys of a rollback's plan, which come without their values. */
export function planDiff(client, prefix, all) {
  const read = (key, side) => readVersion(client, key, side);
  return pagedDiff(client, prefix, async (start = 0) => ({
    keys: await withValues(all.slice(start, start + PAGE), read),
    next: start + PAGE < all.length && start + PAGE,
  }));
}

/** Is treeDiff for the abort of a rollout in stages, which spares the keys written since. */
export async function abortDiff(client, prefix, revision) {
  const all = await keysLastWrittenAt(client, prefix, revision);
  const read = (key, side) => readVersion(client, key, side);
  return pagedDiff(client, prefix, async (start = 0) => {
    const undos = all.slice(start, start + PAGE).map((key) => undoOf(client, key, revision));
    return {
      keys: await withValues((await Promise.all(undos)).flat(), read),
      next: start + PAGE < all.length && start + PAGE,
    };
  });
}

async function keysLastWrittenAt(client, prefix, revision) {
  const last = new Map();
  let before;
  do {
    const query = { prefix, after: revision - 1, before, limit: 1000 };
    const { changes, next } = await client.read("/v1/history", query);
    for (const change of changes) {
      for (const { key } of change.keys) last.set(key, last.get(key) ?? change.revision);
    }
    before = next;
  } while (before);
  return [...last.keys()].filter((key) => last.get(key) === revision);
}

// Resolves to a list with the diff that takes a write back. It is empty if the key has a later one.
async function undoOf(client, key, revision) {
  const { history, ...now } = await client.meta(key);
  if (now.revision !== revision) return [];
  const [earlier] = history;
  if (!earlier && now.version > 1) {
    throw new Error(`The store no longer has the previous value of ${key}.`);
  }
  const old = now.deleted ? undefined : now;
  if (!earlier || earlier.deleted || earlier.leased) return [{ key, action: "delete", old }];
  return [{ key, action: old ? "update" : "add", old, new: earlier }];
}

function withValues(keys, read) {
  return Promise.all(keys.map(async (diff) => {
    const sides = [diff.old, diff.new].map((side) => (side ? read(diff.key, side) : ABSENT));
    return { ...diff, sides: await Promise.all(sides) };
  }));
}

async function pagedDiff(client, prefix, readPage) {
  const element = h("div", { class: "card tree-diff" });
  const failure = h("div");
  const pages = new Pages(() => read().then(
    () => render(failure),
    (error) => render(failure, errorNotice(error))));

  async function read() {
    const after = pages.cursor;
    const { keys, next } = await readPage(after);
    const masked = await maskedKeys(client, keys.map(({ key }) => key));
    if (after !== pages.cursor) return;
    render(element,
      h("div", { class: "tree-diff-keys", "data-key": after },
        keys.length === 0 && note("No value is different."),
        keys.map((diff) => keyDiff(diff, prefix, masked.has(diff.key)))),
      pages.buttons(next, "Previous", "More keys"));
  }

  await read();
  return h("div", { class: "stack" }, element, failure);
}

/** Explains the refusal "compacted". */
export function goneNotice({ problem }, prefix) {
  const { keys = [] } = problem;
  return h("div", { class: "notice danger", role: "alert" },
    h("strong", "That state is no longer kept"),
    keys.length === 0
      ? h("p", "The store has forgotten keys that were deleted since then.")
      : [
        h("p", "The store has forgotten the values that these keys had:"),
        h("ul", keys.map((key) => h("li", h("code", key.slice(prefix.length))))),
      ]);
}

function keyDiff(diff, prefix, masked) {
  const [from, to] = diff.sides;
  return h("div", { class: "key-value", "data-key": diff.key },
    h("p", { class: "row" }, actionBadge(diff.action),
      h("code", revealName(diff.key.slice(prefix.length)))),
    diffView(from, to, masked));
}
