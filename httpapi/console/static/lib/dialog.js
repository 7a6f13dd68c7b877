import { h, regionOf, render } from "./dom.js";
import { errorNotice, field } from "./ui.js";

/** Reports whether a dialog that took time to prepare is still wanted. `signal` is the page's. */
export function mayOpenDialog(signal) {
  return !signal.aborted && !document.querySelector("dialog[open]"); // left, or clicked twice
}

/** Shows a dialog. Once that is closed, it removes it and resolves. */
export async function showDialog(dialog) {
  const opener = document.activeElement;
  const region = regionOf(opener);
  document.body.append(dialog);
  dialog.showModal();
  // The event "close" can come after the next click, which would then find a discarded draft.
  await new Promise((resolve) => {
    new MutationObserver(resolve).observe(dialog, { attributeFilter: ["open"] });
  });
  dialog.remove();
  // The browser returns the focus to the opener, but a change such as a delete removes that.
  if (document.activeElement === document.body) region?.focus({ preventScroll: true });
}

/**
 * Asks before a change, and then runs `action(reason)`. If that throws, the dialog stays open and
 * shows why. `reason` is "required", "optional" or absent. Resolves to whether the action worked.
 * Without `confirm`, the dialog only informs. `option` is a further field.
 */
export async function confirmDialog(options) {
  const { title, body, wide, confirm, danger, reason, option, action } = options;
  const required = reason === "required";
  const input = h("input", { name: "reason", required, pattern: ".*\\S.*", maxlength: 256 });
  const failure = h("div");
  const cancel = h("button", { type: "button", onclick: () => dialog.close() },
    confirm ? "Cancel" : "Close");
  const submit = h("button", { type: "submit", class: danger ? "danger" : "primary" }, confirm);
  const dialog = h("dialog", { class: wide && "wide", "aria-labelledby": "dialog-title", oncancel },
    h("form", { class: "stack", autocomplete: "off", onsubmit },
      // A long dialog is read from the top, so its title gets the focus.
      h("h2", { id: "dialog-title", tabindex: wide && -1 }, title),
      h("div", { class: "stack" }, body),
      reason && field(required ? "Reason" : "Reason (optional)", input),
      option,
      failure,
      h("div", { class: "row end" }, cancel, confirm && submit)));

  function oncancel(event) {
    if (cancel.disabled) event.preventDefault(); // the change is already on its way
  }

  async function onsubmit(event) {
    event.preventDefault();
    submit.disabled = cancel.disabled = true;
    try {
      await action(input.value.trim());
      dialog.close("done");
    } catch (error) {
      render(failure, errorNotice(error));
      submit.disabled = error.outcome === "unknown"; // another click could apply it twice
      cancel.disabled = false;
      cancel.focus();
    }
  }

  await showDialog(dialog);
  return dialog.returnValue === "done";
}
