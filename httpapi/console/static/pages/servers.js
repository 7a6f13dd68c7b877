// Lists registered servers, and the other keys that expire.

import { h, render } from "../lib/dom.js";
import { actorOf } from "../lib/people.js";
import { pacedBy } from "../lib/poll.js";
import { replaceParams } from "../lib/router.js";
import { emptyState, filterInput, pageHeader, when } from "../lib/ui.js";
import { preview } from "./keys/folderkeys.js";
import { keyLink, Pages } from "./keys/parts.js";
import { decodeVersion, maskedKeys } from "./keys/value.js";
import { table } from "./locks/parts.js";

const PAGE = 50;
const COLUMNS = ["Key", "Value", "Registered by", "Written"];

export function mount(root, { client, rights, params, signal, poll }) {
  root.append(pageHeader("Servers", "Registered servers, leaders and other keys that expire."));
  const scopes = rights.scopes();
  if (scopes.length === 0) {
    root.append(emptyState("You may not read any keys", "Ask an administrator for access."));
    return;
  }
  const view = h("div", { class: "stack" }, h("p", { class: "muted loading" }, "Loading…"));
  const refresh = poll(read, pacedBy(2000, 10));
  const pages = new Pages(refresh, "servers");
  const filter = filterInput("Filter by prefix", params.get("prefix"), (prefix) => {
    replaceParams({ prefix });
    pages.reset();
    refresh();
  });
  root.append(filter, view);

  async function read() {
    const [prefix, after] = [filter.value, pages.cursor];
    const page = await client.read("/v1/registrations", { prefix, after, limit: PAGE, signal });
    const masked = await maskedKeys(client, page.keys.map(({ key }) => key));
    if (prefix !== filter.value || after !== pages.cursor) return;
    const rows = page.keys.map((listed) => row(listed, masked.has(listed.key)));
    render(view,
      h("section", { class: "card" },
        rows.length > 0 ? table("Servers", COLUMNS, rows) : nothing(prefix || after),
        pages.buttons(page.next, "Previous", "Next")),
      !rights.can("read") && h("p", { class: "muted" }, `You may read only: ${scopes.join(", ")}`));
  }
}

function row(listed, masked) {
  const { key, author, at, value, valueBase64 } = listed;
  const version = value || valueBase64 ? decodeVersion(listed) : listed;
  return [key, keyLink(key, ""), preview(version, masked), actorOf(listed) || author, when(at)];
}

function nothing(narrowed) {
  if (narrowed) return emptyState("No server matches", "Try a shorter prefix, or an earlier page.");
  return emptyState("No server is registered", "A server is listed for as long as this runs:",
    h("code", "fencekv register web/ --value 10.0.0.7:8080 -- ./server"));
}
