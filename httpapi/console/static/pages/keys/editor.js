// Creates, edits and deletes a key in two steps: the user writes a draft, and reviews its effect.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { mayOpenDialog, showDialog } from "../../lib/dialog.js";
import { h, render } from "../../lib/dom.js";
import { revealName } from "../../lib/reveal.js";
import { navigate } from "../../lib/router.js";
import { errorNotice, field } from "../../lib/ui.js";
import { Draft } from "./draft.js";
import { nowOption } from "./now.js";
import { showResult } from "./result.js";
import { conflictView, effectView, maySave, reviewOf } from "./review.js";
import { isFolder } from "./tree.js";
import { ABSENT, maskedKeys, readVersion } from "./value.js";
import { editedType } from "./valuetype.js";
import { applyChange, entryOf, keyChange } from "./write.js";

// Unsaved drafts, by user and key. They are only in memory, because they may have secrets.
const drafts = new Map();

addEventListener("beforeunload", (event) => {
  if (hasUnsavedEdits()) event.preventDefault();
});

export function hasUnsavedEdits() {
  return [...drafts.values()].some((draft) => draft.touched);
}

export async function createKey(context, prefix) {
  const key = await open(context, "create", prefix);
  if (key && !context.signal.aborted) navigate("keys", { key });
}

export function editKey(context, key) {
  return open(context, "edit", key);
}

export function deleteKey(context, key) {
  return open(context, "delete", key);
}

/** Offers to write a key again as it is, and to skip the canary. */
export function spreadKey(context, key) {
  return open(context, "spread", key);
}

// Resolves to the key if it was changed.
async function open(context, mode, key) {
  const { client, rights, signal, showError } = context;
  const id = JSON.stringify([rights.name, mode, key]);
  let draft = drafts.get(id);
  try {
    draft ??= await newDraft(client, mode, key);
    showError();
  } catch (error) {
    showError(error);
    scrollTo(0, 0);
    return undefined;
  }
  if (!mayOpenDialog(signal)) return undefined;

  drafts.set(id, draft);
  const { result, discarded } = await new Editor(context, mode, draft).run();
  if (discarded || !draft.touched || result?.outcome === "applied") drafts.delete(id);
  if (!result || (await showResult(context, "change", result)) !== "applied") return undefined;
  drafts.delete(id);
  return draft.key;
}

async function newDraft(client, mode, key) {
  if (mode === "create") return new Draft(key, ABSENT, { naming: true });
  const seen = await currentVersion(client, key);
  return new Draft(key, seen, { masked: await isMasked(client, key) });
}

async function isMasked(client, key) {
  return (await maskedKeys(client, [key])).has(key);
}

async function currentVersion(client, key) {
  const entry = await entryOf(client, key).catch((error) => {
    throw error.problem?.field === "key" ? new Error(`The ${error.problem.detail}.`) : error;
  });
  return entry ? readVersion(client, key, entry) : ABSENT;
}

class Editor {
  #context;
  #mode;
  #hasFields; // otherwise it begins with the review
  #draft;
  #review; // see reviewOf, or undefined while the user writes
  #conflict; // what somebody else has done meanwhile
  #saving; // a promise of the result, because the dialog can be closed before it is there
  #busy = false;
  #discarded = false;

  #notices = h("div", { class: "stack" });
  #effect = h("div", { class: "stack editor-effect", tabindex: -1 });
  #now; // see nowOption
  #nowField = h("div", { onchange: () => this.#draw() });
  #reasonField;
  #failure = h("div", { class: "stack" });
  #buttons = h("div", { class: "row end" });
  #dialog;

  constructor(context, mode, draft) {
    this.#context = context;
    this.#mode = mode;
    this.#hasFields = mode === "create" || mode === "edit";
    this.#draft = draft;
    this.#reasonField = field("Reason", draft.reason);
    const name = revealName(draft.key);
    const title = {
      create: "New key",
      edit: `Edit ${name}`,
      delete: `Delete ${name}?`,
      spread: `Give ${name} to all consumers?`,
    };
    const onsubmit = (event) => {
      event.preventDefault();
      this.#step(() => (this.#review ? this.#save() : this.#check()));
    };
    const onchange = ({ target }) => target.name === "key" && this.#askIfMasked();
    const oncancel = (event) => this.#busy && event.preventDefault();
    this.#dialog = h("dialog", { class: "wide", "aria-labelledby": "dialog-title" },
      h("form", { class: "stack", autocomplete: "off", onsubmit, onchange },
        h("h2", { id: "dialog-title" }, title[mode]),
        // Even a hidden field would stop the form if it is invalid.
        this.#notices, this.#hasFields && draft.element, this.#effect, this.#reasonField,
        this.#nowField, this.#failure, this.#buttons));
    this.#dialog.addEventListener("cancel", oncancel);
  }

  /** Resolves when the dialog closes. It has a `result` unless the user has seen it there. */
  async run() {
    const restored = this.#draft.touched;
    this.#draw();
    if (restored) render(this.#failure, h("p", { class: "notice" }, "This is your unsaved draft."));
    const closed = showDialog(this.#dialog);
    if (this.#hasFields) this.#draft.focus();
    else this.#step(() => this.#check());
    if (this.#mode === "create" && this.#draft.key) this.#askIfMasked();
    await closed;
    return { result: await this.#saving, discarded: this.#discarded };
  }

  // The name of a new key can announce a password.
  async #askIfMasked() {
    const draft = this.#draft;
    const { key } = draft;
    draft.awaitMasked();
    // The review asks again, and reports a failure.
    const masked = await isMasked(this.#context.client, key).catch(() => undefined);
    if (key === draft.key) draft.setMasked(masked);
  }

  async #step(task) {
    if (this.#busy) return;
    this.#busy = true;
    render(this.#failure);
    this.#draw();
    try {
      await task();
    } catch (error) {
      render(this.#failure, errorNotice(error));
    }
    this.#busy = false;
    this.#draw();
    if (!this.#dialog.open) return;
    if (this.#maySave() && !this.#conflict) this.#draft.reason.focus();
    else if (this.#review) this.#effect.focus({ preventScroll: true });
    else if (this.#hasFields) this.#draft.focus();
    this.#failure.firstChild?.scrollIntoView({ block: "nearest" });
  }

  // Compares the draft with what the key is now, and asks the store for its verdict.
  async #check() {
    const { client } = this.#context;
    const draft = this.#draft;
    const { key } = draft;
    this.#review = undefined;
    if (isFolder(key)) throw new Error("Add the name of the key after the last slash.");
    const current = await currentVersion(client, key); // first, because it explains a bad name
    draft.setMasked(await isMasked(client, key));
    draft.offerPermanence(current);
    const review = await reviewOf(this.#context, draft, current, this.#targetOver(current));
    // A draft of a new key must never replace a value without saying so.
    if (this.#mode === "create") {
      this.#conflict = !current.deleted && { current };
    } else if (current.revision !== draft.seen.revision) {
      this.#conflict = { before: draft.seen, current };
    }
    if (this.#conflict) this.#conflict.masked = draft.isHidden;
    const isChosen = this.#now?.checkbox.checked ?? this.#mode === "spread";
    this.#now = nowOption(this.#context.rights, key, isChosen);
    this.#nowField.replaceChildren(this.#now.element);
    this.#review = review;
  }

  #targetOver(current) {
    if (this.#hasFields) return this.#draft.targetOver(current);
    if (this.#mode === "delete") return ABSENT;
    if (current.deleted || current.leased) {
      throw new Error("The key was deleted or now expires, and that change can't be repeated. " +
        "Roll it back, and then delete it with “Skip the canary”.");
    }
    return { ...current, contentType: current.contentType ?? "", type: editedType(current) };
  }

  #maySave() {
    return Boolean(this.#review) && maySave(this.#review, this.#now.checkbox.checked);
  }

  async #save() {
    if (!this.#maySave()) return;
    const { client } = this.#context;
    const { key, reason } = this.#draft;
    const now = this.#now.checkbox.checked;
    const change = keyChange(client, key, { ...this.#review, now, reason: reason.value.trim() });
    this.#saving = applyChange(client, change);
    const { outcome, code, detail, warning } = await this.#saving;
    if (outcome !== "not_applied" || !this.#dialog.open) {
      this.#dialog.close();
      return;
    }
    this.#saving = undefined;
    render(this.#failure, h("div", { class: "notice danger", role: "alert" },
      h("strong", "The change was not applied"), h("p", detail, " ", warning)));
    if (code === "revision_mismatch") await this.#check();
  }

  #draw() {
    const review = this.#review;
    const writing = !review && this.#hasFields;
    this.#draft.element.hidden = !writing;
    this.#draft.element.inert = this.#busy;
    this.#nowField.hidden = !review || review.keepsExpiry || !maySave(review, true);
    this.#reasonField.hidden = this.#draft.reason.disabled = !this.#maySave();
    render(this.#notices, this.#conflict && conflictView(this.#conflict));
    render(this.#effect, review && effectView(review, this.#conflict));

    const button = (text, onclick) =>
      h("button", { type: "button", "data-key": text, disabled: this.#busy, onclick }, text);
    const back = () => {
      this.#review = undefined;
      render(this.#failure);
      this.#draw();
      this.#draft.focus();
    };
    const discard = () => {
      this.#discarded = true;
      this.#dialog.close();
    };
    const verb = this.#mode === "delete" ? "Delete" : this.#conflict ? "Overwrite" : "Save";
    const submit = {
      type: "submit",
      class: review && (verb !== "Save" || this.#now.checkbox.checked) ? "danger" : "primary",
      disabled: this.#busy || (review !== undefined && !this.#maySave()),
    };
    render(this.#buttons,
      button(this.#hasFields ? "Discard" : "Cancel", discard),
      review && this.#hasFields && button("Back", back),
      h("button", submit, review ? verb : "Review"));
  }
}
