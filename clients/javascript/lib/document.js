// A tree as one typed document.

import { patiently } from "./follow.js";
import { PATIENT, TRAFFIC } from "./traffic.js";

const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

// Like JSON.parse, but a whole number that would be rounded becomes a bigint. Before Node.js 21, a
// reviver can't see the digits. So each number is replaced by its place in a list.
export function parseDocument(text) {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  const numbers = [];
  const withPlaces = text.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') ? token : String(numbers.push(numberOf(token)) - 1));
  return JSON.parse(withPlaces, (_, value) => (typeof value === "number" ? numbers[value] : value));
}

function numberOf(text) {
  return Number.isSafeInteger(Number(text)) || /[.eE]/.test(text) ? Number(text) : BigInt(text);
}

// The node builds each document, so that this client needs no rules for it.
export async function* documentsOf(client, prefix, { signal, onRetry }) {
  let known, shown;
  for await (const { keys, storeId } of client.follow({ prefix, signal, onRetry })) {
    const configured = keys.filter(({ leased }) => !leased);
    const state = JSON.stringify([storeId, configured.map(({ key, revision }) => [key, revision])]);
    if (state === known) continue;
    known = state;
    const options = { signal, [TRAFFIC]: PATIENT };
    const read = patiently(() => client.document(prefix, options), { signal, onRetry });
    const document = await read.catch((error) => {
      if (error.code !== "key_not_found" || shown === undefined) throw error;
      onRetry?.(error);
    });
    if (!document || document.text === shown) continue;
    shown = document.text;
    yield document;
  }
}
