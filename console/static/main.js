// Starts the console, and shows the page that fits the address and the user.

import { h, render } from "./lib/dom.js";
import { account, connectionNotice } from "./lib/frame.js";
import { Page } from "./lib/page.js";
import { currentRoute, href } from "./lib/router.js";
import { Session } from "./lib/session.js";
import { emptyState, pageHeader } from "./lib/ui.js";
import * as cluster from "./pages/cluster.js";
import * as keys from "./pages/keys.js";
import * as locks from "./pages/locks.js";
import * as refusals from "./pages/refusals.js";
import { signInPage } from "./pages/signin.js";
import * as timeline from "./pages/timeline.js";

const pages = new Map([
  ["timeline", { title: "Timeline", mount: timeline.mount }],
  ["locks", { title: "Locks", mount: locks.mount }],
  ["keys", { title: "Keys", mount: keys.mount }],
  ["refusals", { title: "Refusals", mount: refusals.mount }],
  ["cluster", { title: "Cluster", mount: cluster.mount }],
]);

const main = document.querySelector("main");
const session = new Session();
let page;

session.addEventListener("user", showPage);
session.addEventListener("connection", showFrame);
document.getElementById("skip").onclick = () => main.focus();
addEventListener("hashchange", () => {
  const { name, params } = currentRoute();
  if (session.caller === undefined || (page?.name === name && page.update(params))) return;
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
  showPage();
});

// A new user or new rights always get a new page, so no data of the old one stays on screen.
function showPage() {
  page?.close();
  page = undefined;
  render(document.getElementById("announcements"));
  showFrame();
  if (!session.caller) {
    document.title = "Sign in · fencekv";
    main.replaceChildren(signInPage(session));
    main.querySelector("input")?.focus();
    return;
  }
  const { name, params } = currentRoute();
  const { title, mount } = pages.get(name) ?? { title: "Not found", mount: notFound };
  document.title = `${title} · fencekv`;
  page = new Page(pages.has(name) ? name : "unknown", session);
  const needsRights = session.caller.accessControl && pages.has(name) && name !== "cluster";
  page.open(main, needsRights && session.caller.unconfirmed ? rightsUnknown(title) : mount, params);
}

function showFrame() {
  const current = currentRoute().name;
  const links = [...pages].map(([name, { title }]) =>
    h("a", { href: href(name), "aria-current": name === current ? "page" : null }, title));
  render(document.getElementById("pages"), session.caller && links);
  render(document.getElementById("account"), account(session));
  render(document.getElementById("connection"), connectionNotice(session));
  document.body.classList.toggle("offline", Boolean(session.failure));
}

function rightsUnknown(title) {
  const link = h("a", { class: "button", href: href("cluster") }, "Open the Cluster page");
  const notice = emptyState("This node can't check your rights",
    "It has no contact with a leader. The page opens as soon as there is one.", link);
  return (root) => root.append(pageHeader(title), notice);
}

function notFound(root) {
  const home = h("a", { class: "button", href: href("timeline") }, "Open the timeline");
  root.append(pageHeader("Not found"), emptyState("No such page", "Check the address.", home));
}
