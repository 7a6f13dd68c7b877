// The fields in which a user writes a key. They outlive their dialog, so nothing typed gets lost.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { bytes } from "../../lib/format.js";
import { field } from "../../lib/ui.js";
import { restoreLineBreaks, textOf } from "./text.js";
import { editedType, fits, hasForm, typeOfHidden } from "./valuetype.js";

const MAX_FILE_BYTES = 2 ** 20; // no cluster accepts more
const VERBATIM = { class: "mono", spellcheck: "false", autocapitalize: "off", autocorrect: "off" };
const ASCII = { pattern: "[ -~]*", title: "Use only ASCII, as in application/json." };
const TYPES = { string: "String", number: "Number", boolean: "Boolean", date: "Date or time" };
const HINTS = {
  boolean: "Choose true or false, or another type.",
  number: "Enter a number such as 8 or -1.5, or choose another type.",
  date: "Enter a real date such as 2030-01-02 or a time such as 10:00:00, or choose another type.",
};

export class Draft {
  element;
  seen; // the version that the draft replaces
  touched = false;
  reason = h("input", { name: "reason", required: true, pattern: ".*\\S.*", maxlength: 256 });
  #name = h("input", { name: "key", required: true, ...VERBATIM });
  #text = h("textarea", { name: "value", rows: 10, wrap: "off", ...VERBATIM });
  #line = h("input", { name: "line", ...VERBATIM });
  #choice = h("select", { name: "choice", class: "mono" });
  #control = this.#text; // the one of those three that has the value
  #textField = field("Value", this.#text);
  #valueType = h("select", { name: "valueType", onchange: () => this.#changeType() });
  #type = h("input", { name: "type", placeholder: "none", maxlength: 256, ...ASCII, ...VERBATIM });
  #file = h("input", { name: "file", type: "file", onchange: () => this.#loadFile() });
  #extras = h("div", { class: "editor-fields" },
    field("Content type", this.#type),
    field("Take the value from a file", this.#file));
  #typeField = field("Type", this.#valueType);
  #hide = h("input", { name: "hide", type: "checkbox", onchange: () => this.#drawCover() });
  #hideField = h("label", { class: "row" }, this.#hide, "Hide what I type");
  #permanent = h("input", { name: "permanent", type: "checkbox" });
  #permanentField = h("label", { class: "row" }, this.#permanent, "Make the key permanent");
  #note = h("p", { class: "muted", role: "status" });
  #givenParts; // of the key or the folder with which the draft began
  #source; // {bytes, text, isFile}: the stored value or the file, before any edits
  #withheld; // the stored value is not in the field, and an empty field stands for it
  #masked = false; // the node's answer for the key

  /** `naming` lets the user complete the key. A `masked` value is not shown. */
  constructor(key, seen, { naming = false, masked = false }) {
    this.seen = seen;
    this.#name.value = key;
    this.#givenParts = key.split("/");
    this.#type.value = seen.contentType ?? "";
    this.#withheld = masked && !seen.deleted;
    this.#text.onkeydown = (event) => this.#submitOnEnter(event);
    const oninput = () => {
      this.touched = true;
      this.#checkValue();
    };
    this.element = h("div", { class: "stack", oninput },
      naming && field("Key", this.#name),
      this.#textField,
      this.#hideField,
      this.#note,
      this.#typeField,
      this.#extras,
      this.#permanentField);
    const type = editedType(seen);
    render(this.#valueType,
      !type && h("option", { value: "" }, "Automatic"),
      Object.entries(TYPES).map(([value, label]) => h("option", { value }, label)));
    this.#valueType.value = type;
    this.#load(this.#withheld ? { bytes: new Uint8Array(), text: "" } : seen);
    this.setMasked(masked);
    this.offerPermanence(seen);
  }

  /** A name is often pasted with a space, so the parts that the user has typed are trimmed. */
  get key() {
    return this.#name.value.split("/")
      .map((part, i) => (part === this.#givenParts[i] ? part : part.trim())).join("/");
  }

  /** Reports whether the review must not show the values. */
  get isHidden() {
    return this.#masked || this.#withheld || this.#hide.checked;
  }

  get isPermanent() {
    return this.#permanent.checked;
  }

  /** Returns the version that the user has written. Its value is `typed`, or the stored one. */
  targetOver(current) {
    const contentType = this.#type.value.trim();
    const chosen = this.#valueType.value;
    if (this.#keepsValue()) {
      // A change of the type must not bring back a password that was replaced meanwhile.
      const kept = current.deleted ? this.seen : current;
      return { bytes: kept.bytes, text: kept.text, contentType, type: chosen };
    }
    const isBinary = this.#source.text === null;
    const bytes = isBinary ? this.#source.bytes : new TextEncoder().encode(this.#writtenText());
    const target = { bytes, text: textOf(bytes), contentType, typed: true };
    return { ...target, type: chosen || (this.#masked ? typeOfHidden(target) : "") };
  }

  /** Covers the field while the node is asked whether the key is masked. */
  awaitMasked() {
    this.#drawCover(true);
  }

  /** Takes the node's answer. One that is not new leaves the user's choice alone. */
  setMasked(masked = this.#masked) {
    if (masked !== this.#masked) this.#hide.checked = masked;
    this.#masked = masked;
    this.#drawCover();
  }

  /** Offers to end the expiry of `current`, if it has one. */
  offerPermanence(current) {
    this.#permanentField.hidden = current.deleted || !current.leased;
    this.#checkValue();
  }

  focus() {
    const first = [this.#name, this.#control, this.#type].find((input) => input.checkVisibility());
    first.focus();
    if (first === this.#name) first.setSelectionRange(first.value.length, first.value.length);
    if (first === this.#line) first.select();
  }

  #keepsValue() {
    return this.#withheld && this.#control.value === "" && !this.#source.isFile;
  }

  #writtenText() {
    const [text, original] = [this.#control.value, this.#source.text];
    if (hasForm(this.#valueType.value)) return text.trim();
    // A password is often copied with its line end, which nobody sees here. A file stays exact.
    if (this.isHidden && !original) return text.replace(/^\n*([^\n]+)\n*$/, "$1");
    return restoreLineBreaks(text, original);
  }

  // Under the cover, Enter acts as in any field for passwords.
  #submitOnEnter(event) {
    const isPlainEnter = event.key === "Enter" && !event.shiftKey && !event.isComposing;
    if (!isPlainEnter || !this.#hide.checked) return;
    event.preventDefault();
    this.#text.form.requestSubmit();
  }

  #drawCover(covered = this.#hide.checked) {
    for (const input of [this.#text, this.#line]) input.classList.toggle("masked", covered);
    this.#text.placeholder = this.#hide.checked ? "Shift+Enter begins a new line" : "";
  }

  #load(source) {
    const binary = source.text === null;
    this.#source = source;
    this.#showValue(source.text ?? "");
    this.#text.setSelectionRange(0, 0);
    this.#textField.hidden = binary;
    this.#typeField.hidden = binary;
    this.#hideField.hidden = binary;
    this.#say(
      binary && `The value is binary (${bytes(source.bytes.length)}). A file can replace it. `,
      this.#withheld && !source.isFile &&
        "The value is hidden. Enter the whole new value, or nothing to change only its type.");
  }

  #changeType() {
    // A content type such as application/json would overrule the choice.
    const isOriginal = this.#valueType.value === editedType(this.seen);
    this.#type.value = isOriginal ? this.seen.contentType ?? "" : "";
    // A text that the last control could not show is still in the textarea.
    this.#showValue(this.#control.value || this.#text.value);
  }

  // Puts a text into the control for the chosen type.
  #showValue(text) {
    const type = this.#valueType.value;
    const word = text.trim();
    const control = type === "boolean" ? this.#choice : hasForm(type) ? this.#line : this.#text;
    const spell = (name) => (fits("boolean", word) && word.toLowerCase() === name ? word : name);
    render(this.#choice, ["true", "false"].map((name) => h("option", spell(name))));
    this.#text.value = text;
    this.#choice.value = word;
    this.#line.value = /[\r\n]/.test(word) ? "" : word;
    if (control !== this.#control) this.#control.replaceWith(control);
    this.#control = control;
    this.#extras.hidden = hasForm(type);
    this.#checkValue();
  }

  #checkValue() {
    this.#control.setCustomValidity(this.#mistake());
  }

  #mistake() {
    const type = this.#valueType.value;
    const keepsType = type === editedType(this.seen);
    if (this.#keepsValue()) {
      const keepsContentType = this.#type.value.trim() === (this.seen.contentType ?? "");
      if (keepsType && keepsContentType && !this.isPermanent) return "Enter the new value.";
    }
    if (!hasForm(type)) return "";
    const text = this.#keepsValue() ? this.seen.text ?? "" : this.#control.value.trim();
    // Files have more spellings, such as 0644.
    const isStored = keepsType && text === this.seen.text;
    return isStored || fits(type, text) ? "" : HINTS[type];
  }

  async #loadFile() {
    const [file] = this.#file.files;
    if (!file) return;
    this.#file.setCustomValidity("The file is still being read.");
    try {
      if (file.size > MAX_FILE_BYTES) throw new Error("It is too large for a value.");
      const contents = new Uint8Array(await file.arrayBuffer());
      this.#load({ bytes: contents, text: textOf(contents), isFile: true });
    } catch (/** @type {any} */ error) {
      this.#file.value = "";
      this.#say(`${file.name} was not loaded. ${error.message}`);
    }
    this.#file.setCustomValidity("");
  }

  #say(...texts) {
    render(this.#note, texts);
    this.#note.hidden = !texts.some(Boolean);
  }
}
