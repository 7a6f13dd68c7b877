// Turns the bytes of a value into something that people can read.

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
 * Spells out the characters that are invisible or that reorder their neighbours. With them,
 * a value could look like another one.
 */
export function reveal(text) {
  return text.replace(/(?![\n\t])[\p{Cc}\p{Cf}]/gu, (c) =>
    c === "\r" ? "␍" : `‹U+${c.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}›`,
  );
}
