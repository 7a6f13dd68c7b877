// The fields in which a user writes a key. They outlive their dialog, so nothing typed gets lost.

// ESLint 6 takes all private methods for duplicates. tsc finds the real ones.
/* eslint-disable no-dupe-class-members */

import { h, render } from "../../lib/dom.js";
import { bytes } from "../../lib/format.js";
import { field } from "../../lib/ui.js";
import { restoreLineBreaks, textOf } from "./text.js";

const MAX_FILE_BYTES = 2 ** 20; // no cluster accepts more
const VERBATIM = { class: "mono", spellcheck: "false", autocapitalize: "off", autocorrect: "off" };

export class Draft {
  element;
  seen; // the version that the draft replaces
  touched = false;
  reason = h("input", { name: "reason", required: true, pattern: ".*\\S.*", maxlength: 256 });
  #name = h("input", { name: "key", required: true, ...VERBATIM });
  #text = h("textarea", { name: "value", rows: 10, wrap: "off", ...VERBATIM });
  #textField = field("Value", this.#text);
  #type = h("input", { name: "type", placeholder: "none", maxlength: 256, ...VERBATIM });
  #file = h("input", { name: "file", type: "file", onchange: () => this.#loadFile() });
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
      h("div", { class: "editor-fields" },
        field("Content type", this.#type),
        field("Take the value from a file", this.#file)));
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
    const edited = new TextEncoder().encode(restoreLineBreaks(this.#text.value, original));
    return { bytes: edited, text: textOf(edited), contentType };
  }

  focus() {
    const first = [this.#name, this.#text, this.#type].find((input) => input.checkVisibility());
    first.focus();
    if (first === this.#name) first.setSelectionRange(this.key.length, this.key.length);
  }

  #load(source) {
    const binary = source.text === null;
    this.#source = source;
    this.#text.value = source.text ?? "";
    this.#text.setSelectionRange(0, 0);
    this.#textField.hidden = binary;
    // Otherwise two clicks would replace a password with nothing.
    this.#text.required = this.#masked && !binary;
    this.#say(
      binary && `The value is binary (${bytes(source.bytes.length)}). A file can replace it. `,
      this.#masked && "A schema marks the value writeOnly, so enter the whole new value.");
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
