// The types of listed keys, as package document reads them.

const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/** Returns string, number, boolean, date or json. */
export function typeOf({ contentType = "", kind = "", value = "" }) {
  if (/^\s*application\/json\s*(;|$)/i.test(contentType)) return "json";
  return kind.match(/^[a-z]+/)?.[0] ?? (contentType ? "string" : guess(value));
}

/** Names what a program would see differently in two keys, or returns "" if that is nothing. */
export function differenceOf(a, b) {
  const sameValue = a.value === b.value && a.valueBase64 === b.valueBase64;
  if (typeOf(a) !== typeOf(b)) return sameValue ? "Type" : "Value and type";
  if (!sameValue) return "Value";
  if (a.contentType !== b.contentType) return "Content type";
  return differsInStructure(a, b) ? "Structure" : "";
}

/** The rest of a kind has the types inside a list, and the slashes that are part of a name. */
export function differsInStructure(a, b) {
  const [restOfA, restOfB] = [a, b].map(({ kind }) => kind?.replace(/^[a-z]*\??/, ""));
  return Boolean(a.kind && b.kind) && restOfA !== restOfB;
}

function guess(text) {
  if (text === "true" || text === "false") return "boolean";
  if (!NUMBER.test(text) || !Number.isFinite(Number(text))) return "string";
  const fits = /[.eE]/.test(text) || BigInt.asIntN(64, BigInt(text)) === BigInt(text);
  return fits ? "number" : "string";
}
