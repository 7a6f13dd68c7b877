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
