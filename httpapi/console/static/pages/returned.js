// The page to which a provider sends the browser back. The sign-in may have begun in this tab, in
// another one, or at a terminal.

import { copyable } from "../lib/copy.js";
import { h, render } from "../lib/dom.js";
import { keepSecret } from "../lib/session.js";
import { finish, passToOtherTab, stateOf, takeFlow } from "../lib/signon.js";

const OTHER_TAB_MS = 1000;

/** `openConsole` replaces this page. */
export function returnedPage(response, openConsole) {
  const card = h("div", { class: "sign-in card padded stack" }, h("h1", "Signing in…"));
  const terminal = stateOf(response).match(/^terminal(?:-(\d{1,5}))?\./);
  const flow = takeFlow(response);
  if (flow) finishHere(card, flow, response, openConsole);
  else if (terminal) render(card, forTerminal(response, terminal[1]));
  else finishInOtherTab(card, response, openConsole);
  return card;
}

async function finishHere(card, flow, response, openConsole) {
  history.replaceState(null, "", location.pathname + flow.hash);
  try {
    keepSecret(await finish(flow, response));
    openConsole();
  } catch (/** @type {any} */ error) {
    render(card, refusal(error.message, openConsole));
  }
}

async function finishInOtherTab(card, response, openConsole) {
  const stray = refusal("No tab of this browser is waiting for this sign-in. " +
    "Its state is wrong, or it was used before.", openConsole);
  const timer = setTimeout(() => render(card, stray), OTHER_TAB_MS);
  await passToOtherTab(response);
  clearTimeout(timer);
  render(card, h("h1", "Continue in your other tab"), h("p", "You can close this one."));
  close();
}

// Anybody can send a link that leads here, so nothing leaves the page without a click.
function forTerminal(response, port) {
  const code = btoa(response).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  const href = `http://127.0.0.1:${port}/fencekv-sign-on?${response}`;
  return [
    h("h1", "Sign in at your terminal"),
    h("p", { class: "notice warn" }, "Continue only if you have just run ",
      h("code", "fencekv access login"), " yourself. Whoever has run it can then act as you."),
    port && h("a", { class: "button primary", href }, "Continue on this computer"),
    h("p", port ? "If the command runs elsewhere, " : "To continue, ",
      copyable(code, "copy this code"), " and paste it into your terminal."),
    h("code", { class: "sign-in-code" }, code),
  ];
}

function refusal(text, onclick) {
  return [
    h("h1", "The sign-in has failed"),
    h("p", { class: "notice danger", role: "alert" }, text),
    h("button", { onclick }, "Back to the console"),
  ];
}
