// The newest changes of everything that the user may read.

import { h, render } from "../../lib/dom.js";
import { count, time } from "../../lib/format.js";
import { isHidden } from "../../lib/internal.js";
import { pacedBy } from "../../lib/poll.js";
import { href } from "../../lib/router.js";
import { badge, emptyState } from "../../lib/ui.js";
import { byline, keyLink, reasonOf } from "../keys/parts.js";
import { isFolder } from "../keys/tree.js";
import { note } from "../keys/value.js";
import { entryOf } from "../keys/write.js";
import { MAX_SCOPES, only } from "./checks.js";

const MAX_CHANGES = 10;
const PAGE = 40; // most of them can be the records of pipelines
const MAX_NAMES = 3;

/** Returns {element, refresh}. */
export function recentChanges(context) {
  const scopes = context.rights.scopes().slice(0, MAX_SCOPES);
  const [extent, list] = [h("span", { class: "muted small" }), h("div", note("Loading…"))];
  const element = h("section", { class: "card recent", hidden: scopes.length === 0 },
    h("div", { class: "card-header" }, h("h2", "Recent changes"), extent), list);

  async function read() {
    try {
      const { changes, more } = await readChanges(context, scopes);
      render(extent, only(scopes), ` Updated at ${time(Date.now())}`);
      render(list, changes.length > 0 ? h("ol", changes.map(changeItem)) : nothing(more));
    } catch (/** @type {any} */ error) {
      render(list, note(`The changes could not be read. ${error.message}`));
      if (!error.code) throw error;
    }
  }

  // The node walks over all keys of a scope, so a large store is asked less often.
  return { element, refresh: context.poll(read, pacedBy(10_000, 100)) };
}

async function readChanges({ client, signal }, scopes) {
  const byRevision = new Map(); // a transaction can change several scopes
  let more = false;
  for (const scope of scopes) {
    const page = isFolder(scope)
      ? await client.changes({ prefix: scope, limit: PAGE, signal })
      : await changesOfKey(client, scope);
    if (page.next) more = true;
    for (const change of page.changes) {
      const own = change.keys.map(({ key }) => key).filter((key) => !isHidden(key));
      const keys = own.concat(byRevision.get(change.revision)?.keys ?? []);
      if (keys.length > 0) byRevision.set(change.revision, { ...change, keys });
    }
  }
  const changes = [...byRevision.values()].sort((a, b) => b.revision - a.revision);
  return { changes: changes.slice(0, MAX_CHANGES), more };
}

async function changesOfKey(client, key) {
  const entry = await entryOf(client, key);
  const versions = entry ? [entry, ...entry.history].filter(({ leased }) => !leased) : [];
  return { changes: versions.map((version) => ({ ...version, keys: [{ key }] })) };
}

function changeItem({ keys, moreKeys, rollback, reason, author, person, holder, at, revision }) {
  const total = Object.values(moreKeys ?? {}).reduce((sum, more) => sum + more, keys.length);
  return h("li", { "data-key": revision },
    h("div",
      h("p", reasonOf({ reason }), " ", rollback && badge("Rollback", "warn")),
      byline({ author, person, holder, at, revision })),
    h("div",
      keys.slice(0, MAX_NAMES).map((key, i) => [i > 0 && ", ", keyLink(key, "")]),
      total > MAX_NAMES && ` and ${count(total - MAX_NAMES)} more`));
}

function nothing(more) {
  if (more) {
    return note("The newest changes are all to fencekv's own keys. Open a folder to see yours.");
  }
  return emptyState("No changes on record", "Changes appear here with their author and reason.",
    h("a", { href: href("timeline") }, "See fencing at work"));
}
