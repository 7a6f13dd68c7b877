// What a consumer tells rollouts about itself.

import { errorOf } from "./errors.js";
import { isOrderlyExit, onExit } from "./exit.js";
import { isRefusal, Registration } from "./register.js";

// Farewells. Without one, a consumer counts as crashed, but that may have been a deployment.
export const STOPPED = "the consumer has stopped";
export const FAILED = "the consumer has failed";

const MAX_FIELDS = 5; // in a reason

// Keeps the newest report in a registered key. `put` builds the request that stores a value.
export class Reporter {
  #put;
  #register;
  #registration;
  #report;
  #firstFarewell; // of close; empty for none
  #closed;
  #forgetExit;
  hasValues = false; // the program has accepted some, perhaps from its cache

  constructor(key, { name, prefixes, put, register }) {
    this.key = key;
    this.#put = put;
    this.#register = register;
    this.#report = { name, prefixes, stages: true, startedMs: Date.now(), running: 0 };
  }

  // Waits a moment for the store unless all is well, so that a crash counts against the revision.
  // Further fields stay in later reports, apart from the reason.
  async send(state, { revision, held: changes, ...fields }) {
    const held = changes.length > 0 ? changes : undefined;
    const running = state === "healthy" && { running: revision, runningHeld: held };
    const report =
      { ...this.#report, state, revision, held, reason: undefined, ...fields, ...running };
    if (this.#closed || JSON.stringify(report) === JSON.stringify(this.#report)) return;
    this.#report = report;
    this.hasValues ||= state === "healthy";
    const text = JSON.stringify(report);
    const pressing = state !== "healthy";
    const put = { ...this.#put(text), report: { text, pressing, renews: state === "trying" } };
    if (this.#registration) {
      Registration.replace(this.#registration, put);
    } else {
      this.#registration = this.#register(put);
      this.#forgetExit = onExit((code) => {
        const farewell = this.#farewell(isOrderlyExit(code) ? STOPPED : FAILED);
        Registration.removeAtExit(this.#registration, farewell);
      });
    }
    if (pressing) await Registration.awaitPut(this.#registration);
  }

  close(farewell) {
    this.#firstFarewell ??= farewell;
    this.#closed ??= !this.#registration ||
      Registration.closeWith(this.#registration, this.#farewell(farewell))
        .finally(this.#forgetExit);
    return this.#closed;
  }

  // A program that has refused all values it ever got has failed, however it ends.
  #farewell(latest) {
    if (latest === FAILED || (this.#report.reason && !this.hasValues)) return FAILED;
    return (this.#firstFarewell ?? latest) || undefined;
  }
}

/**
 * Returns the onError of a report's registration, which says what the trouble means.
 * @param {(error: any) => unknown} [onError] the program's
 */
export function warnOfUnseen(onError) {
  return (/** @type {any} */ cause) => {
    const effect = isRefusal(cause)
      ? "rollouts can't see this program, so they won't notice if it refuses a change or " +
        "crashes. The cluster refuses its status report"
      : "rollouts can't see this program until its status report reaches the cluster";
    const detail = `${effect}: ${cause.message}`;
    if (!onError) return console.warn(`fencekv: ${detail}`);
    if (!cause.problem) return onError(cause);
    return onError(Object.assign(errorOf({ ...cause.problem, detail }, { cause }), cause));
  };
}

/**
 * Describes a refusal without the error's message, which may quote a secret. It names the fields
 * that an error of zod, or one like it, complains about.
 * @param {any} error
 * @param {() => Promise<string[]>} listKeys returns the document's keys, such as db/port
 */
export async function reasonFor(error, listKeys = async () => []) {
  const paths = (Array.isArray(error?.issues) ? error.issues : [])
    .filter((issue) => Array.isArray(issue?.path) && issue.path.length > 0)
    .map(({ path }) => path.map((part) => String(part?.key ?? part)));
  const keys = paths.some((path) => path.length > 1) ? await listKeys() : [];
  const fields = new Set(paths.slice(0, MAX_FIELDS).map((path) => fieldName(path, keys)));
  const named = fields.size > 0 ? ` for ${[...fields].join(", ")}` : "";
  const more = paths.length > MAX_FIELDS ? " and more" : "";
  const thrown = error instanceof Error ? error.name : "a value";
  return `the program threw ${thrown}${named}${more}; see its log`;
}

/**
 * Cuts a path where it leaves the keys, because a name inside a JSON value may be a secret.
 * @param {string[]} path @param {string[]} keys
 */
function fieldName(path, keys) {
  for (let { length } = path; length > 1; length--) {
    const name = `${path.slice(0, length).join("/")}/`;
    if (keys.some((key) => `${key}/`.startsWith(name))) return path.slice(0, length).join(".");
  }
  return path[0];
}
