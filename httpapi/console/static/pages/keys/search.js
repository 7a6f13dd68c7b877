// Finds keys by any part of their name. The node does the searching.

import { h, render } from "../../lib/dom.js";
import { isHidden, skipHidden } from "../../lib/internal.js";
import { pacedBy } from "../../lib/poll.js";
import { href } from "../../lib/router.js";
import { errorNotice } from "../../lib/ui.js";
import { isFolder, keyItem } from "./tree.js";

const MAX_MATCHES = 100;
const TYPING_PAUSE_MS = 200;

/** `onActive` learns whether there is a search, whose results then replace the tree. */
export function keySearch(context, onActive) {
  const label = "Search keys";
  const input = h("input", { type: "search", placeholder: label, "aria-label": label, oninput });
  const results = h("div", { class: "keys-results", hidden: true });
  let running, timer, selected;
  let note = () => ""; // builds its elements again for each draw
  let matches = [];
  // A search can walk over the whole store.
  const refresh = context.poll(search, pacedBy(3000, 20));

  function oninput() {
    const text = input.value.trim();
    running?.abort();
    clearTimeout(timer);
    results.hidden = text === "";
    onActive(text !== "");
    matches = [];
    note = () => "Searching…";
    draw();
    if (text) timer = setTimeout(refresh, TYPING_PAUSE_MS);
  }

  async function search() {
    const text = input.value.trim();
    if (!text) return;
    running = new AbortController();
    const signal = AbortSignal.any([running.signal, context.signal]);
    try {
      const found = await findKeys(context, text, signal);
      matches = found.slice(0, MAX_MATCHES);
      note = () => summary(found.length, text);
    } catch (error) {
      if (signal.aborted) return;
      note = () => errorNotice(error);
    }
    draw();
  }

  function draw() {
    render(results,
      h("div", { class: "keys-note", role: "status" }, note()),
      h("ul", matches.map((key) => keyItem(key, key, selected))));
  }

  function select(key) {
    selected = key;
    draw();
  }

  return { input, results, select, refresh };
}

async function findKeys({ client, rights }, contains, signal) {
  const found = [];
  for (const prefix of rights.scopes()) {
    if (!isFolder(prefix)) {
      if (prefix.toLowerCase().includes(contains.toLowerCase())) found.push(prefix);
      continue;
    }
    let after = "";
    while (after !== undefined && found.length <= MAX_MATCHES) {
      const page = await client.list({ prefix, contains, after, limit: MAX_MATCHES + 1, signal });
      found.push(...page.keys.map(({ key }) => key).filter((key) => !isHidden(key, contains)));
      after = skipHidden(page.next, contains);
    }
  }
  return found;
}

function summary(count, key) {
  if (count > MAX_MATCHES) return `The first ${MAX_MATCHES} matches. Type more to narrow them.`;
  if (count > 0) return count === 1 ? "1 match" : `${count} matches`;
  const link = h("a", { href: href("keys", { key }) }, "Look for a deleted key with this name");
  return h("p", "No key matches. ", link, ".");
}
