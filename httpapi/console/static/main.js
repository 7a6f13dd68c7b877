// Starts the console, and shows the page that fits the address and the user.

import { h, render } from "./lib/dom.js";
import { account, connectionNotice } from "./lib/frame.js";
import { internalSwitch } from "./lib/internal.js";
import { Page } from "./lib/page.js";
import { currentRoute, href } from "./lib/router.js";
import { Session } from "./lib/session.js";
import { takeResponse } from "./lib/signon.js";
import { emptyState, pageHeader } from "./lib/ui.js";
import * as access from "./pages/access.js";
import * as cluster from "./pages/cluster.js";
import * as compare from "./pages/compare.js";
import * as keys from "./pages/keys.js";
import * as locks from "./pages/locks.js";
import * as merged from "./pages/merged.js";
import * as overview from "./pages/overview.js";
import * as refusals from "./pages/refusals.js";
import { returnedPage } from "./pages/returned.js";
import * as servers from "./pages/servers.js";
import { signInPage } from "./pages/signin.js";
import * as timeline from "./pages/timeline.js";

// A page for `outages` also opens if the node can't check rights. One that `hides` leaves out
// internal names. One that is `under` another has no link in the top bar.
const pages = new Map([
  ["overview", { title: "Overview", mount: overview.mount, hides: true, outages: true }],
  ["timeline", { title: "Timeline", mount: timeline.mount, hides: true }],
  ["locks", { title: "Locks", mount: locks.mount, hides: true }],
  ["keys", { title: "Keys", mount: keys.mount, hides: true }],
  ["merged", { title: "Merged values", mount: merged.mount, under: "keys" }],
  ["compare", { title: "Compare", mount: compare.mount, under: "keys" }],
  ["servers", { title: "Servers", mount: servers.mount }],
  ["refusals", { title: "Refusals", mount: refusals.mount, hides: true }],
  ["cluster", { title: "Cluster", mount: cluster.mount, outages: true }],
  ["access", { title: "Access", mount: access.mount, listed: (rights) => rights?.seesAccess }],
]);

const main = document.querySelector("main");
const response = takeResponse();
let session;
let page;

document.getElementById("skip").onclick = () => main.focus();
addEventListener("hashchange", () => (session ? followAddress() : start()));
if (response) main.replaceChildren(returnedPage(response, start));
else start();

function start() {
  if (session) return location.reload(); // the user has followed a link while a sign-in finished
  main.replaceChildren();
  session = new Session();
  session.addEventListener("user", showPage);
  session.addEventListener("connection", showFrame);
}

function followAddress() {
  const { name, params } = currentRoute();
  if (session.caller === undefined || (page?.name === name && page.update(params))) return;
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
  showPage();
}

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
  const { title, mount, outages } = pages.get(name) ?? { title: "Not found", mount: notFound };
  document.title = `${title} · fencekv`;
  page = new Page(pages.has(name) ? name : "unknown", session);
  const needsRights = session.caller.accessControl && pages.has(name) && !outages;
  page.open(main, needsRights && session.caller.unconfirmed ? rightsUnknown(title) : mount, params);
}

function showFrame() {
  const current = currentRoute().name;
  const marked = pages.get(current)?.under ?? current;
  const offered = [...pages].filter(([, { listed, under }]) =>
    !under && (!listed || listed(session.rights)));
  const links = offered.map(([name, { title }]) =>
    h("a", { href: href(name), "aria-current": name === marked ? "page" : null }, title));
  render(document.getElementById("pages"), session.caller && links);
  const hides = session.caller && pages.get(current)?.hides;
  render(document.getElementById("options"), hides && internalSwitch(showPage));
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
  const home = h("a", { class: "button", href: href("overview") }, "Open the overview");
  root.append(pageHeader("Not found"), emptyState("No such page", "Check the address.", home));
}
