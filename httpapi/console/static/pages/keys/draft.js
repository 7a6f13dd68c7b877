// The fields in which a user writes a key. They outlive their dialog, so nothing typed gets lost.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { bytes } from "../../lib/format.js";
import { field } from "../../lib/ui.js";
import { restoreLineBreaks, textOf } from "./text.js";
import { editedType, fits, hasForm } from "./valuetype.js";

const MAX_FILE_BYTES = 2 ** 20; // no cluster accepts more
const VERBATIM = { class: "mono", spellcheck: "false", autocapitalize: "off", autocorrect: "off" };
const TYPES = { string: "String", number: "Number", boolean: "Boolean", date: "Date or time" };
const HINTS = {
  number: "Enter a number such as 8 or -1.5, or choose another type.",
  date: "Enter a date such as 2030-01-02 or a time such as 10:00:00, or choose another type.",
};

export class Draft {
  element;
  seen; // the version that the draft replaces
  touched = false;
  reason = h("input", { name: "reason", required: true, pattern: ".*\\S.*", maxlength: 256 });
  #name = h("input", { name: "key", required: true, ...VERBATIM });
  #text = h("textarea", { name: "value", rows: 10, wrap: "off", ...VERBATIM });
  #line = h("input", { name: "line", ...VERBATIM, oninput: () => this.#checkLine() });
  #choice = h("select", { name: "choice", required: true, class: "mono" });
  #control = this.#text; // the one of those three that has the value
  #textField = field("Value", this.#text);
  #valueType = h("select", { name: "valueType", onchange: () => this.#changeType() });
  #type = h("input", { name: "type", placeholder: "none", maxlength: 256, ...VERBATIM });
  #file = h("input", { name: "file", type: "file", onchange: () => this.#loadFile() });
  #extras = h("div", { class: "editor-fields" },
    field("Content type", this.#type),
    field("Take the value from a file", this.#file));
  #typeField = field("Type", this.#valueType);
  #note = h("p", { class: "muted", role: "status" });
  #source; // {bytes, text}: the stored value or the file, before any edits
  #masked;

  /** `naming` lets the user complete the key. A `masked` value is neither shown nor kept. */
  constructor(key, seen, { naming = false, masked = false }) {
    this.seen = seen;
    this.#name.value = key;
    this.#type.value = seen.contentType ?? "";
    this.#masked = masked;
    this.#text.classList.toggle("masked", masked);
    this.element = h("div", { class: "stack", oninput: () => (this.touched = true) },
      naming && field("Key", this.#name),
      this.#textField,
      this.#note,
      this.#typeField,
      this.#extras);
    const type = masked ? "" : editedType(seen);
    render(this.#valueType,
      !type && h("option", { value: "" }, "Automatic"),
      Object.entries(TYPES).map(([value, label]) => h("option", { value }, label)));
    this.#valueType.value = type;
    this.#load(masked ? { bytes: new Uint8Array(), text: "" } : seen);
  }

  get key() {
    return this.#name.value;
  }

  /** Returns the version that the user has written. */
  get target() {
    const contentType = this.#type.value.trim();
    const { bytes, text: original } = this.#source;
    if (original === null) return { bytes, text: null, contentType };
    const [type, text] = [this.#valueType.value, this.#control.value];
    const written = hasForm(type) ? text.trim() : restoreLineBreaks(text, original);
    const edited = new TextEncoder().encode(written);
    return { bytes: edited, text: textOf(edited), contentType, type };
  }

  focus() {
    const first = [this.#name, this.#control, this.#type].find((input) => input.checkVisibility());
    first.focus();
    if (first === this.#name) first.setSelectionRange(this.key.length, this.key.length);
    if (first === this.#line) first.select();
  }

  #load(source) {
    const binary = source.text === null;
    this.#source = source;
    this.#showValue(source.text ?? "");
    this.#text.setSelectionRange(0, 0);
    this.#textField.hidden = binary;
    this.#typeField.hidden = binary || this.#masked;
    // Otherwise two clicks would replace a password with nothing.
    this.#text.required = this.#masked && !binary;
    this.#say(
      binary && `The value is binary (${bytes(source.bytes.length)}). A file can replace it. `,
      this.#masked && "The value is hidden, so enter the whole new value.");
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
    this.#checkLine();
  }

  #checkLine() {
    const [type, text] = [this.#valueType.value, this.#line.value.trim()];
    // Files have more spellings, such as 0644.
    const isStored = text === this.seen.text && type === editedType(this.seen);
    const isWrong = type in HINTS && !isStored && !fits(type, text);
    this.#line.setCustomValidity(isWrong ? HINTS[type] : "");
  }

  async #loadFile() {
    const [file] = this.#file.files;
    if (!file) return;
    this.#file.setCustomValidity("The file is still being read.");
    try {
      if (file.size > MAX_FILE_BYTES) throw new Error("It is too large for a value.");
      const contents = new Uint8Array(await file.arrayBuffer());
      this.#load({ bytes: contents, text: textOf(contents) });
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
