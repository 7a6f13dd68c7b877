// Refuses revisions, tokens and conditions that would get lost on their way to a node. The call
// would then write something else than its caller has asked for. A node refuses the other mistakes.

import { invalid } from "./errors.js";

const CONDITION_FIELDS = ["to", "only", "tokens", "unchanged"]; // and those that begin with "if"

const NO_TARGET_TYPES =
  ["Number", "BigInt", "Date", "Promise", "Array", "Set", "Map", "Boolean", "Symbol"];

/**
 * Returns the options of a call. Anything but an object would count as empty options, so it is
 * refused, like an argument after them.
 * @param {any[]} rest the call's arguments from the place of its options on @returns {any}
 */
export function optionsIn(rest) {
  const [options, ...extra] = rest;
  // keys.map(kv.delete.bind(kv)) passes each key's index, and then the keys.
  if (Number.isInteger(options) && Array.isArray(extra[0])) return {};
  if (extra.some((argument) => argument !== undefined)) {
    throw invalid("There is an argument after the options.\nPass all options in one object.");
  }
  // A 0 is a revision, which says that the key must not exist.
  if (isAbsent(options) && options !== 0) return {};
  if (typeNameOf(options) !== "Object") {
    throw invalid(`The options must be an object, but have the type ${typeNameOf(options)}.\n` +
      "Name each one, as in { ifRevision: 7 }. If a callback gets an index there, wrap the call, " +
      "as in (key) => kv.delete(key).");
  }
  return options;
}

/**
 * Refuses empty text, such as that of an unset variable. Headers and queries would leave it out.
 * @param {Record<string, unknown>} fields tokens or revisions, by the names of their options
 */
export function checkNotEmpty(fields) {
  for (const [name, value] of Object.entries(fields)) {
    if (value === "") throw invalid(`${name} is empty text.\nPass a number, or leave it out.`);
    if (Array.isArray(value) && value.length === 0) { // node:http would send no header at all
      throw invalid(`${name} is an empty array.\nPass a number, or leave it out.`);
    }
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
  if (value === "") checkNotEmpty({ [name]: value }); // a list of tokens may be empty
  if ((JSON.stringify(value) ?? "null") !== "null") return value;
  const shown = typeof given === "function" ? "a function" : String(given);
  throw invalid(`${name} is ${shown}.\nGive it a valid value, or leave it out.`);
}

/**
 * Falsy arguments are absent, as in `isGuarded && { ifRevision }`. NaN is a failed parse.
 * @param {unknown} argument
 */
function isAbsent(argument) {
  return !argument && !Number.isNaN(argument);
}

/** @param {unknown} value @returns {string} such as "Date" */
function typeNameOf(value) {
  return Object.prototype.toString.call(value).slice("[object ".length, -1);
}
