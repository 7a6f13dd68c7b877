// Formats numbers and times in the same way on every page.

export function count(number) {
  return number.toLocaleString("en-US");
}

/** Returns "1 key" or "2 keys". */
export function plural(number, noun) {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/** Returns a command with a key, which a shell passes on unchanged. */
export function shellCommand(command, key) {
  const word = /^\w[\w./:@,=-]*$/.test(key) ? key : `'${key.replaceAll("'", "'\\''")}'`;
  return `${command} ${key.startsWith("-") ? "-- " : ""}${word}`;
}

/** Tokens and revisions have up to 15 digits, and neighbours differ only in the last ones. */
export function shortNumber(number) {
  return number < 1e6 ? String(number) : `…${String(number).slice(-4)}`;
}

/** Rounds down, so that "at least" stays true. */
export function duration(ms) {
  if (ms > 50 * 365 * 86400000) return "no end"; // the lock of a Terraform state
  if (ms < 0) return `-${duration(-ms)}`;
  if (ms < 1000) return `${Math.trunc(ms)} ms`;
  if (ms < 10000) return `${Math.trunc(ms / 100) / 10} s`;
  const seconds = Math.trunc(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 2 * 3600) return `${Math.trunc(seconds / 60)} min`;
  if (seconds < 2 * 86400) return `${Math.trunc(seconds / 3600)} h`;
  return `${Math.trunc(seconds / 86400)} days`;
}

export function bytes(size) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), units.length - 1);
  return `${Number((size / 1024 ** power).toFixed(1))} ${units[power]}`;
}

/** Returns the local time, with the date unless it is today. */
export function time(at) {
  const seconds = clock(at).slice(0, 8);
  return day(at) === day(Date.now()) ? seconds : `${day(at)}, ${seconds}`;
}

/** Returns the local date and time, with milliseconds. */
export function moment(at) {
  return `${day(at)}, ${clock(at)}`;
}

/** Returns the local date, with the year unless it is this one. */
export function day(at) {
  const date = new Date(at);
  const year = date.getFullYear() === new Date().getFullYear() ? "" : `, ${date.getFullYear()}`;
  const month = date.toDateString().slice(4, 7); // toLocaleDateString is far slower
  return `${month} ${date.getDate()}${year}`;
}

export function clock(at) {
  const date = new Date(at);
  return `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, "0")}`;
}
