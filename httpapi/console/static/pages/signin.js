import { isConfidential } from "../fencekv.js";
import { h, render } from "../lib/dom.js";
import { listProviders, signOnBeside, signOnHere } from "../lib/signon.js";
import { errorNotice, field } from "../lib/ui.js";
import { hasUnsavedEdits } from "./keys/editor.js";

const RETRY_MS = 2000;

export function signInPage(session) {
  return h("div", { class: "sign-in card padded stack" },
    h("h1", "Sign in"),
    session.expired && h("p", { class: "notice warn", role: "alert" },
      "Your credential has expired or was revoked. Sign in again."),
    session.lingers && h("p", { class: "notice warn", role: "alert" },
      "This tab has forgotten your session, but the node may not have ended it. It will expire."),
    hasUnsavedEdits() && h("p", { class: "notice" },
      "This tab keeps your unsaved edit. Sign in, and open the editor again."),
    isConfidential(location.origin) ? [providers(session), form(session)] : unencrypted());
}

// The form doesn't wait for these buttons, because a secret must work during any outage.
function providers(session) {
  const element = h("div", { class: "stack sign-in-providers" });
  let offered = [];

  function draw(notice) {
    render(element, offered.map(({ name }) =>
      h("button", { class: "primary", onclick: () => signOn(name) }, `Sign in with ${name}`)), notice);
  }

  async function signOn(issuer) {
    const beside = hasUnsavedEdits();
    draw(beside && h("p", { class: "muted", role: "status" }, "Continue in the new tab."));
    try {
      if (beside) await session.signIn(await signOnBeside(issuer));
      else await signOnHere(issuer);
    } catch (error) {
      draw(h("p", { class: "notice danger", role: "alert" }, error.message));
    }
  }

  async function load() {
    try {
      offered = await listProviders();
    } catch {
      if (element.isConnected) setTimeout(load, RETRY_MS);
    }
    if (offered.length === 0) return;
    draw();
    const submit = element.nextSibling.querySelector("[type=submit]");
    submit.classList.remove("primary");
    render(submit, "Use the secret");
  }

  load();
  return element;
}

function form(session) {
  const failure = h("div");
  const input = h("input", {
    id: "secret",
    type: "password",
    placeholder: "fkv_…",
    autocomplete: "current-password",
    required: true,
  });

  async function onsubmit(event) {
    event.preventDefault();
    render(failure);
    try {
      await session.signIn(input.value.trim());
    } catch (error) {
      render(failure, error.code === "unauthenticated" ? refused() : errorNotice(error));
      input.select();
    }
  }

  return h("form", { class: "stack", onsubmit },
    h("p", { class: "muted" },
      "Paste the secret of your credential. Only this tab remembers it, until you sign out."),
    field("Secret", input),
    failure,
    h("button", { type: "submit", class: "primary" }, "Sign in"));
}

function refused() {
  return h("p", { class: "notice danger", role: "alert" },
    "This secret is unknown, expired or revoked. Check it, or ask an administrator for a new one.");
}

function unencrypted() {
  return h("p", { class: "notice warn" },
    "This connection is not encrypted, so others could read your secret. ",
    "Set up TLS, or reach the node through a tunnel to localhost.");
}
