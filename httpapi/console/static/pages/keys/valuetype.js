// The type of an edited value. The store's rule is in internal/text/document/keep.go.

import { differsInStructure, typeOf } from "../layers/types.js";

const MINUTE = String.raw`([01]\d|2[0-3]):[0-5]\d`;
const CLOCK = String.raw`${MINUTE}:[0-5]\d(\.\d+)?`;
const DECIMAL = String.raw`[-+]?(0|[1-9](_?\d)*)(\.\d+)?([eE][-+]?\d+)?`;
const FITTING = {
  boolean: /^(true|True|TRUE|false|False|FALSE)$/,
  number: RegExp(`^(${DECIMAL}|0x[0-9a-fA-F]{1,16}|0o[0-7]{1,22}|0b[01]{1,64})$`),
  date: RegExp(String.raw`^(\d{4}-\d\d-\d\d([Tt ]${CLOCK}([Zz]|[-+]${MINUTE})?)?|${CLOCK})$`),
};

/** Reports whether the values of a type have a fixed form. */
export function hasForm(type) {
  return type in FITTING;
}

/** Is stricter than the store, which checks only the form: programs must be able to read it. */
export function fits(type, text) {
  if (!FITTING[type].test(text)) return false;
  if (type === "number") return Number.isFinite(Number(text.replaceAll("_", "")));
  const day = type === "date" && text.match(/^\d{4}-\d\d-\d\d/)?.[0];
  // A day that doesn't exist is either invalid, or moves into the next month.
  return !day || new Date(day).toJSON()?.slice(0, day.length) === day;
}

/** Returns the type of a hidden value for which none was chosen. A password is no number. */
export function typeOfHidden(target) {
  return typeOfVersion(target) === "number" ? "string" : "";
}

/** Returns the type as which a version is edited, or "" if its text and content type decide. */
export function editedType(version) {
  if (version.deleted || version.text === null) return "";
  const type = typeOfVersion(version);
  return hasForm(type) || (type === "string" && recordedType(version)) ? type : "";
}

/**
 * Returns the kind to send with `target`, if it needs one. It also sends a type that stays, because
 * the store keeps that only from level 4 on.
 */
export function kindFor(seen, target) {
  if (target.deleted || target.text === null || typeOfVersion(target) === "json") return undefined;
  const recorded = recordedType(seen);
  const type = target.type || (recorded === "string" ? recorded : "");
  if (!type) return undefined;
  if (type === recorded) return seen.kind;
  const staysGuess = !recorded && editedType(seen) === type && typeOfVersion(target) === type;
  return staysGuess ? undefined : type + (seen.kind?.match(/\/.*/)?.[0] ?? "");
}

/** Returns the version that a write of `target` with `kind` stores in place of `seen`. */
export function afterWrite(seen, target, kind) {
  const keepsKind = !kind && !target.contentType && recordedType(seen);
  return { ...target, kind: keepsKind ? seen.kind : kind };
}

/** Returns a sentence for each difference between two values that their texts don't show. */
export function typeChanges(from, to) {
  const [before, after] = [from, to].map(typeOfVersion);
  const [oldContent, newContent] = [from, to].map(({ contentType }) => contentType || "none");
  return [
    before !== after && `The type changes from ${before} to ${after}.`,
    oldContent !== newContent && `The content type changes from ${oldContent} to ${newContent}.`,
    before === after && differsInStructure(from, to) &&
      "The types inside the value change, or the way in which its name is split.",
  ].filter(Boolean);
}

/** Says how the type of a write with `kind` may surprise, or returns "". */
export function typeWarning(target, kind) {
  if (target.deleted || target.text === null) return "";
  const after = typeOfVersion({ ...target, kind });
  const word = target.text.trim();
  if (after === "string" && /^(true|false)$/i.test(word)) {
    return "This is a string, which programs may take for true whatever it says. " +
      "For a boolean, go back and choose that type.";
  }
  if (!kind && after === "string" && word !== target.text && fits("number", word)) {
    return "This is a string, because it has a line break or a space. " +
      "For a number, go back and choose that type.";
  }
  if (after === "json" && !isJSON(target.text)) return "This is no JSON, so programs get a string.";
  return "";
}

export function typeOfVersion(version) {
  return typeOf({ ...version, value: version.text ?? "" });
}

function recordedType(version) {
  return (!version.deleted && version.kind?.match(/^[a-z]+/)?.[0]) || "";
}

function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
