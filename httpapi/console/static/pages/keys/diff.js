// Compares two texts line by line.

// The comparison needs a table with a cell for each pair of lines. Above this size, everything
// between the first and the last difference counts as replaced. That is correct, but longer.
const MAX_CELLS = 4_000_000;
const CONTEXT = 3;

/**
 * Returns rows of {kind, text, before, after}. The kind is same, removed or added.
 * before and after are line numbers. The text includes its line break.
 */
export function diffLines(oldText, newText) {
  const a = splitLines(oldText);
  const b = splitLines(newText);
  const { head, tail } = commonEnds(a, b);
  const kinds = [
    ...repeat("same", head),
    ...editsBetween(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    ...repeat("same", tail),
  ];
  let i = 0;
  let j = 0;
  return kinds.map((kind) => ({
    kind,
    text: kind === "added" ? b[j] : a[i],
    before: kind === "added" ? undefined : ++i,
    after: kind === "removed" ? undefined : ++j,
  }));
}

/** Replaces the lines far from any change with rows of {kind: 'folded', count}. */
export function foldUnchanged(rows) {
  const folded = [];
  rows.forEach((row, i) => {
    const near = rows.slice(Math.max(0, i - CONTEXT), i + CONTEXT + 1);
    if (near.some((other) => other.kind !== "same")) folded.push(row);
    else if (folded.at(-1)?.kind === "folded") folded.at(-1).count++;
    else folded.push({ kind: "folded", count: 1 });
  });
  return folded;
}

/** Splits a line into three parts. The middle one has the words that differ from `other`. */
export function splitAtChange(line, other) {
  const [words, otherWords] = [line, other].map((text) => text.split(/\b/));
  const { head, tail } = commonEnds(words, otherWords);
  const end = words.length - tail;
  return [words.slice(0, head), words.slice(head, end), words.slice(end)].map((w) => w.join(""));
}

function commonEnds(a, b) {
  const shorter = Math.min(a.length, b.length);
  let head = 0;
  while (head < shorter && a[head] === b[head]) head++;
  let tail = 0;
  while (head + tail < shorter && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  return { head, tail };
}

// Keeps the longest sequence of lines that a and b have in common.
function editsBetween(a, b) {
  const width = b.length + 1;
  const cells = (a.length + 1) * width;
  if (cells > MAX_CELLS) return [...repeat("removed", a.length), ...repeat("added", b.length)];

  const table = new Uint16Array(cells);
  const common = (i, j) => table[i * width + j]; // lines that a[i:] and b[j:] share
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      table[i * width + j] =
        a[i] === b[j] ? common(i + 1, j + 1) + 1 : Math.max(common(i + 1, j), common(i, j + 1));
    }
  }
  const kinds = [];
  let i = 0;
  let j = 0;
  while (i < a.length && j < b.length) {
    let kind = "same";
    if (a[i] !== b[j]) kind = common(i + 1, j) >= common(i, j + 1) ? "removed" : "added";
    kinds.push(kind);
    if (kind !== "added") i++;
    if (kind !== "removed") j++;
  }
  return [...kinds, ...repeat("removed", a.length - i), ...repeat("added", b.length - j)];
}

function splitLines(text) {
  return text.match(/[^\n]*\n|[^\n]+/g) ?? [];
}

function repeat(kind, count) {
  return Array(count).fill(kind);
}
