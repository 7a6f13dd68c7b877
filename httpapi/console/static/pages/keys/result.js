// Says how a change ended, and helps to find out if that is unknown.

import { showDialog } from "../../lib/dialog.js";
import { h, render } from "../../lib/dom.js";
import { href } from "../../lib/router.js";
import { TONES } from "../refusals/wording.js";
import { progressView } from "./progress.js";
import { findOut } from "./write.js";

/** `noun` is what the user did, such as "rollback". Resolves to the last outcome once closed. */
export async function showResult(context, noun, first) {
  const headlines = {
    applied: `The ${noun} was applied`,
    not_applied: `The ${noun} was not applied`,
    unknown: "The outcome is unknown",
  };
  const content = h("div", { class: "stack" });
  const dialog = h("dialog", { "aria-labelledby": "change-outcome" }, content);
  const ended = new AbortController();
  let result = first;

  async function onclick() {
    draw(true);
    result = await findOut(context.client, result.request);
    draw();
    dialog.querySelector("button")?.focus();
  }

  function draw(busy = false) {
    const { outcome, detail, warning, advice, request, written } = result;
    const lookup = request &&
      href("refusals", { scope: request.change.resource, request: request.requestId });
    render(content,
      h("h2", { id: "change-outcome" }, headlines[outcome]),
      h("p", { class: `notice ${TONES[outcome]}`, role: "alert" }, detail, " ", warning),
      advice?.split("\n").map((line) => h("p", { class: "notice warn" }, line)),
      written && progressView(context, written, ended, () => dialog.close()),
      request && h("p",
        "Finding out stops the write if it has not happened yet. Its request ID is ",
        h("a", { class: "mono", href: lookup }, request.requestId), "."),
      h("div", { class: "row end" },
        h("button", { autofocus: true, onclick: () => dialog.close() }, "Close"),
        request && h("button", { class: "primary", disabled: busy, onclick }, "Find out")));
  }

  draw();
  await showDialog(dialog);
  ended.abort();
  return result.outcome;
}
