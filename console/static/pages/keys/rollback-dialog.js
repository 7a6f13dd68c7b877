// Shows what a rollback would change, asks for the reason, and says how it ended.

import { LEASE_ENDED } from "../../lib/decisions.js";
import { confirmDialog } from "../../lib/dialog.js";
import { h, render } from "../../lib/dom.js";
import { href } from "../../lib/router.js";
import { TONES } from "../refusals/wording.js";
import { findOut, rollBack } from "./rollback.js";
import { diffView, readVersion } from "./value.js";

const MAX_REASON_BYTES = 256;
const HEADLINES = {
  applied: "The rollback was applied",
  not_applied: "The rollback was not applied",
  unknown: "The outcome is unknown",
};

/** `seen` is the entry on screen. Live updates don't change what the dialog acts on. */
export async function offerRollback({ client, signal, showError }, seen, version) {
  let current, target, fenced;
  try {
    [current, target, fenced] = await Promise.all([
      readVersion(client, seen.key, seen),
      readVersion(client, seen.key, version),
      client.fenced(seen.key),
    ]);
    showError();
  } catch (error) {
    showError(error);
    return;
  }
  if (signal.aborted || document.querySelector("dialog")) return; // left, or clicked twice

  let result; // a promise, because the dialog can be closed while the write is on its way
  await confirmDialog({
    title: `Roll back to v${target.version}?`,
    body: [
      h("p", `This writes the value of v${target.version} to `, h("code", seen.key),
        ` as a new version, if the key is still at v${seen.version}.`,
        fenced && " The key is fenced, so the console takes its lock for the write."),
      (seen.lock || seen.reason === LEASE_ENDED) && h("p", { class: "notice warn" },
        "The value will not end with a lease. It stays until somebody deletes it."),
      h("div", { class: "card key-value" }, diffView(current, target)),
    ],
    confirm: "Roll back",
    reason: "required",
    action(text) {
      const reason = `rollback to v${target.version}: ${text}`;
      const excess = new TextEncoder().encode(reason).length - MAX_REASON_BYTES;
      if (excess > 0) throw new Error(`The reason is too long. Shorten it by ${excess} bytes.`);
      result = rollBack(client, { seen, target, reason });
      return result;
    },
  });
  if (result) showResult(client, await result);
}

function showResult(client, first) {
  const content = h("div", { class: "stack" });
  const dialog = h("dialog", {
    class: "rollback-result",
    "aria-labelledby": "rollback-outcome",
    onclose: () => dialog.remove(),
  }, content);

  function draw({ outcome, detail, warning, request }, busy = false) {
    const onclick = async () => {
      draw({ outcome, detail, warning, request }, true);
      draw(await findOut(client, request));
      dialog.querySelector("button").focus();
    };
    const lookup = request && href("refusals", { scope: request.key, request: request.requestId });
    render(content,
      h("h2", { id: "rollback-outcome" }, HEADLINES[outcome]),
      h("p", { class: `notice ${TONES[outcome]}`, role: "alert" }, detail, " ", warning),
      request && h("p",
        "Finding out stops the write if it has not happened yet. Its request ID is ",
        h("a", { class: "mono", href: lookup }, request.requestId), "."),
      h("div", { class: "row end" },
        h("button", { autofocus: true, onclick: () => dialog.close() }, "Close"),
        request && h("button", { class: "primary", disabled: busy, onclick }, "Find out")));
  }

  draw(first);
  document.body.append(dialog);
  dialog.showModal();
}
