// Turns the bytes of a value into something that people can read, and their edits back into bytes.

import { diffLines } from "./diff.js";

/** Returns null for a binary value. */
export function textOf(bytes) {
  if (bytes.includes(0)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Returns 16 bytes on each line. */
export function hexOf(bytes) {
  let text = "";
  for (let at = 0; at < bytes.length; at += 16) {
    const line = Array.from(bytes.subarray(at, at + 16), (b) => b.toString(16).padStart(2, "0"));
    text += `${line.join(" ")}\n`;
  }
  return text;
}

/**
 * Gives an edited text the line breaks of the original, because a textarea turns all into LF.
 * A changed line keeps its break, and a new line gets that of the line before.
 */
export function restoreLineBreaks(edited, original) {
  if (!original.includes("\r")) return edited;
  const breaks = original.match(/\r\n?|\n/g) ?? [];
  let [text, current] = ["", breaks[0]];
  let replaced = []; // the breaks of the lines that were just removed
  for (const row of diffLines(original.replace(/\r\n?/g, "\n"), edited)) {
    const own = row.before ? breaks[row.before - 1] : replaced.shift();
    if (row.kind === "removed") {
      replaced.push(own);
      continue;
    }
    if (row.kind === "same") replaced = [];
    current = own ?? current;
    text += row.text.replace("\n", current);
  }
  return text;
}
