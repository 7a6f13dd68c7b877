// The parts around a page: who is signed in, and whether the node answers.

import { h } from "./dom.js";
import { time } from "./format.js";
import { badge, errorNotice } from "./ui.js";

export function account(session) {
  const { caller, rights, status, failure } = session;
  if (!caller) return null;
  const node = status && h("span", { class: `node-state ${failure ? "danger" : "ok"}` },
    h("span", { class: "visually-hidden" }, failure ? "Disconnected from " : "Connected to "),
    status.name);
  if (!caller.accessControl) return [node, badge("Access control off")];
  const name = caller.person?.name ?? caller.name;
  const roles = [...new Set(caller.roles?.map(({ principal }) => principal))].join(", ");
  const title = roles ? `${name} as ${roles}, until ${time(caller.expires)}` : name;
  return [
    node,
    h("span", { class: "principal", title }, name),
    rights.readOnly && !caller.unconfirmed && badge("Read-only"),
    h("button", { class: "quiet", onclick: () => session.signOut() },
      session.hasSecret ? "Sign out" : "Sign in"),
  ];
}

export function connectionNotice({ failure, status, answeredAt, replacedAt }) {
  if (!failure) return replacedAt ? replacedNotice(replacedAt) : null;
  if (!failure.temporary) return errorNotice(failure);
  // Members choose their own addresses, so these are not trusted to be web addresses.
  const links = (status?.members ?? [])
    .filter((member) => member.name !== status.name && /^https?:\/\//.test(member.httpAddress))
    .map(({ name, httpAddress }) =>
      h("a", { class: "button", href: `${httpAddress}/ui/${location.hash}` }, `Open ${name}`));
  const node = status ? `Node ${status.name}` : "The node";
  const trouble = {
    unreachable: "does not respond",
    no_leader: "can't reach a leader",
    not_ready: "is not ready",
  };
  return h("div", { class: "notice warn row spread", role: "alert" },
    h("div",
      h("strong", `${node} ${trouble[failure.code] ?? "is busy"}`),
      h("p", answeredAt && `What you see is from ${time(answeredAt)}. `, "Trying again…")),
    h("div", { class: "row" }, links));
}

function replacedNotice(at) {
  return h("div", { class: "notice warn", role: "status" },
    h("strong", "The cluster was replaced"),
    h("p", `Since ${time(at)}, another cluster responds at this address. You see its data now.`));
}
