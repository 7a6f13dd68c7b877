// Shows administrators who may do what, and with which credentials.

import { copyable } from "../lib/copy.js";
import { h, render } from "../lib/dom.js";
import { count, time } from "../lib/format.js";
import { replaceParams } from "../lib/router.js";
import { badge, emptyState, filterInput, pageHeader } from "../lib/ui.js";
import { expiryBadge, lastUse } from "./cluster/expiries.js";
import { Pages } from "./keys/parts.js";
import { note } from "./keys/value.js";
import { table } from "./locks/parts.js";

const PAGE = 50;
const MAX_UNFOLDED = 5;

export function mount(root, { client, rights, params, signal, poll }) {
  root.append(pageHeader("Access",
    ["Who may do what. To change it, use ", h("code", "fencekv access"), "."]));
  if (!rights.seesAccess) {
    root.append(h("div", { class: "card" }, rights.enforced
      ? emptyState("You may not see this page", "It needs the right “access” or “audit”.")
      : emptyState("Access control is off", "Everybody may read and write everything.")));
    return;
  }
  let access;
  const view = h("div", { class: "stack" }, h("p", { class: "muted loading" }, "Loading…"));
  const pages = new Pages(draw, "principals");
  const peoplePages = new Pages(draw, "people");
  const filter = filterInput("Filter by name or prefix", params.get("filter"), (text) => {
    replaceParams({ filter: text });
    pages.reset();
    peoplePages.reset();
    draw();
  });
  root.append(filter, view);
  poll(async () => {
    access = await client.read("/v1/access", { signal });
    draw();
  }, 10_000);

  function draw() {
    if (!access) return;
    const { principals, credentials, issuers = [] } = access;
    const matching = principals.filter(({ name, grants }) =>
      [name, ...grants.map(({ prefix }) => prefix)].some((text) => text.includes(filter.value)));
    const end = (pages.cursor ?? 0) + PAGE;
    const joins = credentials.filter(({ join }) => join);
    render(view,
      card("Principals", ["Name", "Grants", "Credentials"],
        matching.slice(end - PAGE, end).map((principal) => principalRow(principal, access)),
        pages.buttons(end < matching.length && end, "Previous", "Next")),
      h("p", { class: "muted small" },
        "The last use can lag by ten minutes. A certificate appears once it has been used."),
      issuers.some(({ signOn }) => signOn) && peopleCard(access, filter.value, peoplePages),
      card("Issuers", ["Name", "Tokens", "Who may log in"], issuers.map(issuerRow)),
      joins.length > 0 && card("Join secrets", ["Node", "ID", "Expiry"],
        joins.map((secret) => [secret.id, secret.join, copyable(secret.id), expiryBadge(secret)])));
  }
}

function card(title, columns, rows, footer) {
  return h("section", { class: "card", "data-key": title },
    h("div", { class: "card-header" }, h("h2", title)),
    rows.length > 0 ? table(title, columns, rows) : note("None found."),
    footer);
}

function principalRow({ name, disabled, grants, subjects }, { expiries, logins }) {
  const own = (all) => all?.filter(({ principal }) => principal === name) ?? [];
  const credential = (one, kind, detail) => [
    `${kind} `, expiryBadge(one),
    h("p", { class: "muted small" }, detail, " · ", copyable(one.id)),
  ];
  return [
    name,
    [h("strong", name), " ", disabled && badge("Disabled", "danger")],
    list(grants.map(({ prefix, rights }) => [
      prefix ? h("code", prefix) : "The whole store",
      h("p", { class: "muted small" }, rights.join(", ")),
    ])),
    list([
      ...own(expiries).map((one) => credential(one, one.kind, lastUse(one))),
      ...(subjects ?? []).map((subject) => ["certificates for ", h("code", subject)]),
      ...own(logins).map((one) => credential(one, "login", `${one.subject} at ${one.issuer}`)),
    ]),
  ];
}

function peopleCard({ people = [], logins = [] }, text, pages) {
  const matching = people.filter(({ id, name, roles }) =>
    [id, name, ...roles.map(({ principal }) => principal)].some((each) => each.includes(text)));
  const end = (pages.cursor ?? 0) + PAGE;
  const rows = matching.slice(end - PAGE, end).map(({ id, name, roles }) => [
    id,
    [h("strong", name), h("p", { class: "muted small" }, copyable(id))],
    list(roles.map(({ principal, group }) => [principal, group && [" from ", h("code", group)]])),
    list(logins.filter(({ principal }) => principal === id)
      .map((one) => [`Until ${time(one.expires)} · `, copyable(one.id)])),
  ]);
  return card("People who are signed in", ["Name", "Roles", "Sessions"], rows,
    pages.buttons(end < matching.length && end, "Previous", "Next"));
}

function issuerRow({ name, url, audience, keys, mappings = [], groups = [] }) {
  const source = keys ? "stored keys" : "keys from this address";
  return [
    name,
    h("strong", name),
    [h("code", url), h("p", { class: "muted small" }, `Audience ${audience} · ${source}`)],
    list([
      ...groups.map(({ group, principal }) => ["Group ", h("code", group), " as ", principal]),
      ...mappings.map(({ subject, principal }) => [h("code", subject), " as ", principal]),
    ]),
  ];
}

function list(contents) {
  if (contents.length === 0) return h("span", { class: "muted" }, "None");
  const items = contents.map((content) => h("li", content));
  const folded = items.splice(MAX_UNFOLDED);
  return [
    h("ul", items),
    folded.length > 0 && h("details", h("summary", `${count(folded.length)} more`), h("ul", folded)),
  ];
}
