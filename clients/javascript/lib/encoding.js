// Turns keys, values and fields into requests, and reads responses.

import { checkField } from "./conditions.js";
import { invalid } from "./errors.js";

const MAX_UTF8_BYTE = 0xf4;
const MAX_ARGUMENTS = 4096; // of one call. Far more would overflow the stack
const HEX_DIGITS = "0123456789abcdef";
const ODD_SEGMENT = /(^|\/)(\.{0,2}\/|\.{1,2}$)/; // empty or only dots. A prefix may end in a slash

// A node names no store until it belongs to a cluster.
export function storeIdOf({ headers }) {
  return headers.get("Fence-Store") ?? undefined;
}

// Slashes stay, because Apache refuses escaped ones. But fetch would resolve "a/../b", and a proxy
// may merge "a//b", so those would address another key.
export function pathOf(route, name) {
  if (typeof name !== "string" || /^\.{0,2}$|\p{Surrogate}/u.test(name)) {
    throw invalid(`"${name}" is not a valid key.\nUse a string such as "app/report".`);
  }
  const escaped = encodeURIComponent(name);
  return `/v1/${route}/${ODD_SEGMENT.test(name) ? escaped : escaped.replaceAll("%2F", "/")}`;
}

export function post(path, fields) {
  const headers = fields && { "Content-Type": "application/json" };
  return { method: "POST", path, headers, body: JSON.stringify(fields, checkField) };
}

export function present(fields) {
  return Object.entries(fields).filter(([, value]) => isPresent(value));
}

/** @param {unknown} value */
export function isPresent(value) {
  return value !== undefined && value !== null && value !== false && value !== "";
}

export function bytesOf({ value, valueBase64 }) {
  if (valueBase64 !== undefined) return bytesOfLatin1(atob(valueBase64));
  return value === undefined ? undefined : encode(value);
}

// Uint8Array.from would take ten times as long.
function bytesOfLatin1(text) {
  const bytes = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) bytes[i] = text.charCodeAt(i);
  return bytes;
}

// Bytes are copied, so that a resend is the same request even if the caller reuses them.
export function encode(value) {
  if (typeof value === "string") return new TextEncoder().encode(value);
  if (value instanceof Uint8Array) return new Uint8Array(value);
  throw invalid("A value must be a string or a Uint8Array.\nUse JSON.stringify for other data.");
}

export function latin1(bytes) {
  let text = "";
  for (let at = 0; at < bytes.length; at += MAX_ARGUMENTS) {
    text += String.fromCharCode.apply(null, bytes.subarray(at, at + MAX_ARGUMENTS));
  }
  return text;
}

export function jsonOf({ bytes }) {
  return JSON.parse(new TextDecoder().decode(bytes));
}

export function textOf(bytes) {
  // An exception costs much in the benchmark's row javascript-read. Compressed or encrypted values
  // need none, because they soon have a byte that UTF-8 never uses.
  if (bytes.subarray(0, 256).some((byte) => byte > MAX_UTF8_BYTE)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

// Pages without TLS have no crypto.randomUUID.
export function randomId() {
  return hexOf(crypto.getRandomValues(new Uint8Array(16)));
}

// The store may forget a request with such an ID early. It needs a base, unless it is a release.
export function briefId() {
  return `fe9ceb41ef${randomId().slice(10)}`;
}

export function hexOf(bytes) {
  let hex = "";
  for (const byte of bytes) hex += HEX_DIGITS[byte >> 4] + HEX_DIGITS[byte & 15];
  return hex;
}
