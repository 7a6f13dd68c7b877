// Makes the error of a health check fit for others to see, because it ends up in the store and in
// the logs of pipelines. It hides all values, since only the store knows which are secret.

import { latin1 } from "./encoding.js";

const MAX_REASON_LENGTH = 800;
// Shorter parts of a value match by chance.
const MIN_MASKED_LINE = 4;
const MIN_MASKED_WORD = 6;
// Limits for the memory of a program that follows busy keys for months.
const MAX_VALUES_OF_KEY = 8;
const MAX_GONE_KEYS = 1000;

/** @typedef {{path: string, name: string, text: string}} NamedValue Others may see its name. */

// The current and the earlier values of a program.
export class ValueMask {
  /** @type {Map<string, NamedValue[]>} by path. Those that were seen last come last */
  #seen = new Map();
  /** @type {NamedValue[]} */
  #newest = [];
  /** @type {NamedValue[]} they count, however many were refused after them */
  #accepted = [];

  /** @param {NamedValue[]} values all that the program is about to get */
  add(values) {
    this.#newest = values;
    for (const value of values) {
      const earlier = (this.#seen.get(value.path) ?? []).filter(({ text }) => text !== value.text);
      this.#seen.delete(value.path);
      this.#seen.set(value.path, [value, ...earlier].slice(0, MAX_VALUES_OF_KEY));
    }
    for (const path of this.#seen.keys()) {
      if (this.#seen.size <= values.length + MAX_GONE_KEYS) break;
      this.#seen.delete(path);
    }
  }

  // Notes that the program uses the values that were added last.
  accept() {
    this.#accepted = this.#newest;
  }

  /** Returns one line, with names in angle brackets in the place of values. @param {string} text */
  hide(text) {
    // Parts can overlap, so mark them all before any is replaced.
    const marks = new Array(text.length);
    for (const { name, text: value } of [this.#accepted, ...this.#seen.values()].flat()) {
      for (const part of partsToMask(value)) {
        for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + part.length)) {
          marks.fill(`<${name}>`, at, at + part.length);
        }
      }
    }
    const masked = text.split("").map((unit, i) => {
      if (!marks[i]) return unit;
      return marks[i] === marks[i - 1] ? "" : marks[i];
    });
    const line = [...masked.join("").replace(/[\p{C}\p{Z}]+/gu, " ").trim()];
    return line.slice(0, MAX_REASON_LENGTH).join("");
  }
}

/**
 * Returns the values of a document. Each has the name of its top field, because a name inside a
 * JSON value may be a secret.
 * @param {any} document @returns {NamedValue[]}
 */
export function valuesOfDocument(document) {
  /** @type {NamedValue[]} */
  const values = [];
  /** @param {any} node @param {string} path @param {string} name */
  const collect = (node, path, name) => {
    if (typeof node !== "object") values.push({ path, name, text: `${node}` });
    else for (const key of Object.keys(node ?? {})) collect(node[key], `${path}/${key}`, name);
  };
  for (const name of Object.keys(document ?? {})) collect(document[name], name, name);
  return values;
}

/**
 * Returns a value's lines, its words, such as the password in a URL, and its common encodings.
 * @param {string} value @returns {string[]}
 */
function partsToMask(value) {
  if (value.trim().length < MIN_MASKED_LINE) return [];
  const lines = value.split("\n").map((line) => line.trim());
  const quoted = Array.from(value.matchAll(/"((?:[^"\\]|\\.)*)"/g), (match) => match[1]);
  const words = value.split(/[^\p{L}\p{N}]+/u).filter(({ length }) => length >= MIN_MASKED_WORD);
  const bytes = new TextEncoder().encode(value);
  const wellFormed = new TextDecoder().decode(bytes);
  const encodings = [
    JSON.stringify(value).slice(1, -1),
    encodeURIComponent(wellFormed),
    String(new URLSearchParams({ "": value })).slice(1),
    btoa(latin1(bytes)).replace(/=+$/, ""),
  ];
  return [...words, ...quoted, ...lines, ...encodings]
    .filter(({ length }) => length >= MIN_MASKED_LINE);
}
