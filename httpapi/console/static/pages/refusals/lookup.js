// Looks up a request ID in the request records, the history of the key and the decisions.

import { h, render } from "../../lib/dom.js";
import { href } from "../../lib/router.js";
import { errorNotice, field } from "../../lib/ui.js";
import { describeRequest, TONES } from "./wording.js";

export function requestLookup(context, holders) {
  const input = (name) =>
    h("input", { name, required: true, autocapitalize: "off", spellcheck: "false" });
  const idInput = input("request");
  const scopeInput = input("scope");
  const result = h("output");
  const element = h("form", { class: "card padded stack request-lookup", onsubmit, oninput },
    h("div",
      h("h2", "Look up a request"),
      h("p", { class: "muted" }, "Lost a response? Find out what happened.")),
    field("Request ID", idInput),
    field("Its key, lock or transaction resource", scopeInput),
    h("div", h("button", { type: "submit", class: "primary" }, "Look up"), result));
  let latest = 0;

  function onsubmit(event) {
    event.preventDefault();
    run(idInput.value.trim(), scopeInput.value);
  }

  // An answer must not stay next to another ID.
  function oninput() {
    latest++;
    render(result);
  }

  async function run(id, scope) {
    const turn = ++latest;
    idInput.value = id;
    scopeInput.value = scope;
    render(result, h("p", { class: "muted" }, "Looking…"));
    const answer = await gather(context, holders, id, scope)
      .then((facts) => verdict(describeRequest(facts), scope), errorNotice);
    if (turn !== latest) return;
    render(result, answer);
    result.scrollIntoView({ block: "nearest" });
  }

  const { params } = context;
  scopeInput.value = params.get("scope") ?? params.get("resource") ?? "";
  idInput.value = params.get("request") ?? "";
  if (idInput.value && scopeInput.value) run(idInput.value, scopeInput.value);
  return { element, run, focus: () => idInput.focus() };
}

async function gather({ client }, holders, id, scope) {
  const hasHistory = !scope.endsWith("/");
  const [record, entry, page] = await Promise.all([
    client.request(scope, id).catch(ignore("request_not_found")),
    hasHistory && client.meta(scope).catch(ignore("key_not_found")),
    client.decisions({ resource: scope, request: id }),
  ]);
  const versions = entry ? [entry, ...entry.history] : [];
  const version = versions.find((v) => v.requestId === id);
  if (record && !record.holder && !version) {
    const write = record.op !== "report"; // whose token may be that of any holder
    [record.holder] = await holders.find([{ ...record, write, resource: scope }]);
  }
  // In another scope, the same ID is another request.
  return { record, version, decisions: page.decisions.filter((d) => d.resource === scope) };
}

function verdict({ outcome, headline, detail }, resource) {
  return h("div", { class: `notice ${TONES[outcome]}` },
    h("strong", headline),
    h("p", detail),
    h("a", { href: href("timeline", { resource }) }, "Open the timeline"));
}

function ignore(code) {
  return (error) => {
    if (error.code !== code) throw error;
  };
}
