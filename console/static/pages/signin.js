import { isConfidential } from "../fencekv.js";
import { h, render } from "../lib/dom.js";
import { errorNotice, field } from "../lib/ui.js";

export function signInPage(session) {
  return h("div", { class: "sign-in card padded stack" },
    h("h1", "Sign in"),
    session.expired && h("p", { class: "notice warn", role: "alert" },
      "Your credential has expired or was revoked. Sign in with a new one."),
    isConfidential(location.origin) ? form(session) : unencrypted());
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
