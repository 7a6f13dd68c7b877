// Reads and shows the value of a version, and the difference between two.

import { bytesOf } from "../../fencekv.js";
import { h } from "../../lib/dom.js";
import { count } from "../../lib/format.js";
import { diffLines, foldUnchanged, splitAtChange } from "./diff.js";
import { hexOf, textOf } from "./text.js";
import { typeChanges } from "./valuetype.js";

const MAX_ROWS = 2000;
const MAX_CHARACTERS = 100_000;
const SIGNS = { added: "+", removed: "−" };
const MASKED = "The value is hidden, because it is a password or contains one.";

/** Stands for a key that has no value and no history. */
export const ABSENT = { deleted: true, revision: 0, version: 0, bytes: new Uint8Array(), text: "" };

/** Returns a version from the history of a key, with its `bytes` and `text`. */
export async function readVersion(client, key, version) {
  if (version.deleted) return { ...version, bytes: new Uint8Array(), text: "" };
  const { bytes } = await client.get(key, { revision: version.revision });
  return { ...version, bytes, text: textOf(bytes) };
}

/** Is readVersion for a version that came with its value, as in a list. */
export function decodeVersion(version) {
  const bytes = bytesOf(version);
  return { ...version, bytes, text: textOf(bytes) };
}

/** Returns the set of those keys whose values are writeOnly or look like passwords. */
export async function maskedKeys(client, keys) {
  return new Set(keys.length > 0 ? await client.writeOnly(keys) : []);
}

/** Reports whether views will mask a key once it has these bytes. The client can't ask that. */
export async function willBeMasked({ post }, key, bytes) {
  const valueBase64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  const { writeOnly, passwords = [], detail, title } =
    await post("/v1/write-only", { body: { keys: [key], valueBase64 } });
  if (!writeOnly) throw new Error(detail || title);
  return [...writeOnly, ...passwords].includes(key);
}

export function valueView({ deleted, bytes, text }, masked) {
  if (deleted) return note("This version is a delete, so it has no value.");
  if (masked) return note(MASKED);
  if (bytes.length === 0) return note("The value is empty.");
  const whole = text ?? hexOf(bytes);
  return [
    text === null && note("The value is binary. These are its bytes in hexadecimal."),
    scroller("Value", h("pre", whole.slice(0, MAX_CHARACTERS))),
    whole.length > MAX_CHARACTERS && note("This is only the beginning. Use fencekv get for all."),
  ];
}

/** A `masked` one says everything except the lines, and has `why` in their place. */
export function diffView(from, to, masked, why = MASKED) {
  const binary = from.text === null || to.text === null;
  const [before, after] = [from, to].map(({ bytes, text }) => (binary ? hexOf(bytes) : text));
  const deletes = [from, to].filter((version) => version.deleted);
  const retyped = deletes.length === 0 ? typeChanges(from, to) : [];
  const same = retyped.length === 0 ? "The values are the same." : "The text stays as it is.";
  const isGuess = masked && to.typed; // nobody learns here that a guess is right
  return [
    deletes.map(({ version }) =>
      version > 0 && note(`v${version} is a delete, so it has no value.`)),
    retyped.map((sentence) => note(h("strong", sentence))),
    deletes.length < 2 && before === after && !isGuess &&
      note(deletes.length === 0 ? same : "The value is empty."),
    masked ? note(why) : changedLines(before, after, binary),
  ];
}

function changedLines(before, after, binary) {
  const rows = foldUnchanged(diffLines(before, after));
  const marksEnd = before !== "" && after !== "" && before.endsWith("\n") !== after.endsWith("\n");
  const lines = rows.slice(0, MAX_ROWS).map((row, i) => diffRow(row, partnerOf(rows, i), marksEnd));
  return [
    binary && note("A value is binary, so this compares bytes in hexadecimal."),
    before !== after && scroller("Changed lines", lines),
    rows.length > MAX_ROWS && note("These are only the first changes. Use fencekv diff for all."),
  ];
}

// If exactly one line replaces one other, each is the partner of the other.
function partnerOf(rows, i) {
  const first = rows[i].kind === "added" ? i - 1 : i;
  const [above, old, next, below] = [-1, 0, 1, 2].map((offset) => rows[first + offset]?.kind);
  const single = old === "removed" && next === "added" && above !== old && below !== next;
  return single ? rows[first === i ? i + 1 : first] : undefined;
}

function diffRow(row, partner, marksEnd) {
  if (row.kind === "folded") {
    const lines = row.count === 1 ? "line" : "lines";
    return h("div", { class: "diff-folded" }, `${count(row.count)} unchanged ${lines}`);
  }
  const visible = ({ text }) => text.replace(/\n$/, "");
  const line = visible(row);
  const [head, changed, tail] = partner ? splitAtChange(line, visible(partner)) : [line];
  return h("div", { class: `diff-line mono ${row.kind}` },
    h("span", { "aria-hidden": true }, row.before),
    h("span", { "aria-hidden": true }, row.after),
    h("span", SIGNS[row.kind]),
    h("div",
      head, changed && h("mark", changed), tail,
      marksEnd && !row.text.endsWith("\n") && h("i", { class: "muted" }, " (no line break)")));
}

function scroller(label, content) {
  return h("div", { class: "key-text", tabindex: 0, role: "group", "aria-label": label }, content);
}

export function note(text) {
  return h("p", { class: "keys-note" }, text);
}
