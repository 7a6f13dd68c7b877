// A tree as one typed document.

import { patiently } from "./follow.js";
import { PATIENT, TRAFFIC } from "./traffic.js";

// Like JSON.parse, but a whole number that would be rounded becomes a bigint.
export function parseDocument(text) {
  return JSON.parse(text, /\d{16}/.test(text) ? keepDigits : undefined);
}

/** @param {{source: string}} [parsed] */
function keepDigits(_, value, parsed) {
  const digits = typeof value === "number" && !Number.isSafeInteger(value) && parsed?.source;
  return digits && !/[.eE]/.test(digits) ? BigInt(digits) : value;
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
