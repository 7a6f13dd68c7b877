// Spells out the characters that are invisible or that reorder their neighbours. With them, a name
// or value could look like another one. The command line has the same exceptions in package term.

const SCRIPTS = ["Arabic", "Syriac", "Nko", "Mongolian", "Devanagari", "Bengali", "Gurmukhi",
  "Gujarati", "Oriya", "Tamil", "Telugu", "Kannada", "Malayalam", "Sinhala", "Myanmar", "Khmer"];
const JOINING = `[${SCRIPTS.map((name) => String.raw`\p{Script=${name}}`).join("")}]`;
const JOINER = String.raw`[\u200c\u200d]`;
const VIRAMA = String.raw`[\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca]`;
const tags = (text) => String.fromCodePoint(...Array.from(text, (c) => 0xe0000 + c.charCodeAt(0)));

// The invisible characters that are part of the spelling of a word or of an emoji.
const SPELLING = [
  String.raw`(?<=[\p{L}\p{M}\p{N}])${JOINER}(?=${JOINING})(?=\p{L})`,
  `(?<=${VIRAMA})${JOINER}`,
  String.raw`(?<=[\p{S}\ufe0f])(?<![\0-\u218f])\u200d(?=\p{S})(?![\0-\u218f])`,
  `(?<=🏴)(?:${["gbeng", "gbsct", "gbwls"].map(tags).join("|")})\u{e007f}`,
];
const UNSEEN = RegExp(String.raw`(?=[\p{Cc}\p{Cf}])(?:([\n\t]|${SPELLING.join("|")})|.)`, "gsu");

export function reveal(text) {
  return text.replace(UNSEEN, (c, kept) => kept ?? codeOf(c));
}

/** Also spells out the spaces that nobody sees in a key: at the ends of its parts, or repeated. */
export function revealName(name) {
  return reveal(name).replace(/(?<=^|[\s/])\s|\s(?=$|\/)/g, codeOf);
}

function codeOf(c) {
  if (c === "\r") return "␍";
  return `‹U+${c.codePointAt(0).toString(16).toUpperCase().padStart(4, "0")}›`;
}
