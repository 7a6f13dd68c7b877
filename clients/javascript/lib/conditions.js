// Refuses revisions, tokens and conditions that would get lost on their way to a node. The call
// would then write something else than its caller has asked for. A node refuses the other mistakes.

import { invalid } from "./errors.js";

const CONDITION_FIELDS = ["to", "only", "tokens", "unchanged"]; // and those that begin with "if"

// JavaScript finds no fields in these, so they would count as empty options.
const FIELDLESS_TYPES = ["Number", "BigInt", "Date", "Promise"];
const NO_TARGET_TYPES = [...FIELDLESS_TYPES, "Array", "Set", "Map", "Boolean", "Symbol"];

let hasWarnedOfNumber = false;

/**
 * Is checkWriteOptions for a method whose options are its second argument. Array.from, iterator
 * helpers and p-map pass an index there, which looks just like a revision.
 * @param {any} options @param {unknown[]} extra the arguments after the options
 */
export function checkOptionsOrIndex(options, extra) {
  if (!(Number.isInteger(options) && options >= 0)) return checkWriteOptions(options, extra);
  if (hasWarnedOfNumber || isCallback(extra)) return;
  hasWarnedOfNumber = true;
  console.warn("fencekv: a write ignores the number in the place of its options. Name a " +
    "condition, as in { ifRevision: 7 } or { token: 7 }. If the number is an index, wrap the " +
    "call, as in (key) => kv.delete(key).");
}

/**
 * Refuses a revision or token in the place of a write's options.
 * @param {any} options @param {unknown[]} extra the arguments after the options
 */
export function checkWriteOptions(options, extra) {
  if (isAbsent(options) || isCallback(extra)) return;
  const hidesCondition =
    options instanceof Map && (options.has("token") || options.has("ifRevision"));
  if (hidesCondition || FIELDLESS_TYPES.includes(typeNameOf(options))) {
    throw invalid(`The options have the type ${typeNameOf(options)}.\n` +
      "Pass an object that names each one, such as { ifRevision: 7 } or { token: 7 }.");
  }
  // node:http would send no header at all.
  if (Array.isArray(options.token) && options.token.length === 0) {
    throw invalid("token is an empty array.\nPass a number, or leave it out.");
  }
}

/**
 * Refuses empty text, such as that of an unset variable. Headers and queries would leave it out.
 * @param {Record<string, unknown>} fields tokens or revisions, by the names of their options
 */
export function checkNotEmpty(fields) {
  for (const [name, value] of Object.entries(fields)) {
    if (value === "") throw invalid(`${name} is empty text.\nPass a number, or leave it out.`);
  }
}

/** Without a target, a rollback undoes the last change. @param {unknown} target */
export function checkRollbackTarget(target) {
  if (isAbsent(target)) return;
  if (typeof target === "function" || NO_TARGET_TYPES.includes(typeNameOf(target))) {
    throw invalid(`The target of the rollback has the type ${typeNameOf(target)}.\n` +
      "Pass an object such as { to: 7 } or { only: [7] }.");
  }
}

/**
 * A replacer for JSON.stringify. That leaves out functions and symbols, and turns NaN and invalid
 * dates into null, which a node takes for a field that was left out.
 * @this {any} @param {string} name @param {unknown} value
 */
export function checkField(name, value) {
  const given = this[name]; // value is the result of its toJSON
  const mayBeNull = CONDITION_FIELDS.includes(name);
  const isCondition = mayBeNull || /^if[A-Z]/.test(name);
  const isLeftOut = given === undefined || (mayBeNull && given === null);
  if (!isCondition || isLeftOut) return value;
  checkNotEmpty({ [name]: value });
  if ((JSON.stringify(value) ?? "null") !== "null") return value;
  const shown = typeof given === "function" ? "a function" : String(given);
  throw invalid(`${name} is ${shown}.\nGive it a valid value, or leave it out.`);
}

/**
 * Falsy arguments are absent, as in `revision && { ifRevision: revision }`. NaN is a failed parse.
 * @param {unknown} argument
 */
function isAbsent(argument) {
  return !argument && !Number.isNaN(argument);
}

/**
 * keys.map(kv.delete.bind(kv)) passes each key's index, and then the keys.
 * @param {unknown[]} extra the arguments after the options
 */
function isCallback([collection]) {
  return Array.isArray(collection) || collection instanceof Map;
}

/** @param {unknown} value @returns {string} such as "Date" */
function typeNameOf(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
