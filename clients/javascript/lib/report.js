// What a consumer tells rollouts about itself.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { errorOf } from "./errors.js";
import { isOrderlyExit, onExit } from "./exit.js";
import { HealthCheck } from "./healthcheck.js";
import { ValueMask } from "./mask.js";
import { Probation } from "./probation.js";
import { isRefusal, Registration } from "./register.js";

// Farewells. Without one, a consumer counts as crashed, but that may have been a deployment.
export const STOPPED = "the consumer has stopped";
export const FAILED = "the consumer has failed";

const MAX_FIELDS = 5; // in a reason
const SICK_PREFIX = "fails its health check: ";

// Keeps the newest report in a registered key. `put` builds the request that stores a value.
export class Reporter {
  #put;
  #register;
  #registration;
  #said; // the program's latest statement about its values
  #check; // undefined without a health check
  #probation; // undefined with one
  #report; // made of those three
  #firstFarewell; // of close; empty for none
  #closed;
  #forgetExit;
  /** @type {ValueMask | undefined} only a health check needs one */
  mask;
  hasValues = false; // the program has accepted some, perhaps from its cache

  constructor(key, { name, prefixes, put, register, health }) {
    this.key = key;
    this.#put = put;
    this.#register = register;
    this.#report = { name, prefixes, stages: true, startedMs: Date.now(), running: 0 };
    if (!health) {
      this.#probation = new Probation(() => this.#publish(this.#compose()));
      return;
    }
    this.#check = new HealthCheck(health, () => this.#publish(this.#compose()));
    this.mask = new ValueMask();
  }

  // Waits a moment for the store unless all is well, so that a crash counts against the revision.
  // Further fields stay in later reports, apart from the reason.
  async send(state, { store, revision, held: changes, canary, reason = undefined, ...fields }) {
    if (this.#closed) return;
    const isSameStore = store === this.#said?.store;
    const held = changes.length > 0 ? changes : undefined;
    this.#said = { state, store, revision, held, canary, reason };
    this.hasValues ||= state === "healthy";
    this.#check?.note(state);
    if (!isSameStore) this.#probation?.cancel();
    this.#probation?.note(state, canary);
    const isNew = this.#publish(this.#compose(fields, isSameStore));
    if (isNew && state !== "healthy") await Registration.awaitPut(this.#registration);
  }

  // Whether the consumer's keys lack a change.
  get isHeldBack() {
    return Boolean(this.#said?.held);
  }

  // Ends the health checks, so that a drain is not taken for sickness.
  stopping() {
    this.#check?.stop();
  }

  /**
   * Makes a report of what the program says, and of its health check.
   * @param {object} [fields] @param {boolean} [isSameStore] as that of the last report
   */
  #compose(fields = {}, isSameStore = true) {
    const { state: said, revision, held, reason } = this.#said;
    const delayed = said === "healthy" && this.#probation?.isRunning ? "trying" : said;
    const { state, isSick } = this.#check?.combine(said) ?? { state: delayed, isSick: false };
    const running = state === "healthy" && { running: revision, runningHeld: held };
    // Only here is it known whether the program has got over its failure.
    const failed = firstFailure(isSameStore ? this.#report.failed : undefined, state, revision);
    const report =
      { ...this.#report, state, revision, held, reason, failed, ...fields, ...running };
    if (!this.#check) return report;
    if (isSick) report.reason = SICK_PREFIX + this.mask?.hide(this.#check.failure);
    const warning = said === "healthy" && this.#check.warning;
    const checkFailure = (warning && this.mask?.hide(warning)) || undefined;
    return { ...report, hasCheck: true, sick: isSick || undefined, checkFailure };
  }

  /** Stores a report in the background, and returns true, unless it says nothing new. */
  #publish(report) {
    if (this.#closed || JSON.stringify(report) === JSON.stringify(this.#report)) return false;
    this.#report = report;
    const put = this.#putOf(report);
    if (this.#registration) {
      Registration.replace(this.#registration, put);
    } else {
      this.#registration = this.#register(put);
      this.#forgetExit = onExit((code) => {
        const farewell = this.#farewell(isOrderlyExit(code) ? STOPPED : FAILED);
        Registration.removeAtExit(this.#registration, farewell, this.#lastPut(farewell));
      });
    }
    return true;
  }

  #putOf(report) {
    const text = JSON.stringify(report);
    const pressing = report.state !== "healthy";
    const renews = this.#said.state === "trying";
    return { ...this.#put(text), report: { text, pressing, renews } };
  }

  // Ends the probation. Returns the put with what rollouts lack at an orderly exit, which is the
  // pass of a short job, or failed checks.
  #lastPut(farewell) {
    const isAwaited = this.#probation?.isRunning || this.#said.canary;
    this.#probation?.cancel();
    if (farewell !== STOPPED || this.#said.state !== "healthy") return undefined;
    if (this.#probation) {
      return isAwaited && this.#probation.passesAtExit ? this.#putOf(this.#compose()) : undefined;
    }
    const failedChecks = this.#check.unreportedFailures;
    return failedChecks > 0 ? this.#putOf({ ...this.#report, failedChecks }) : undefined;
  }

  close(farewell) {
    this.stopping();
    this.#firstFarewell ??= farewell;
    this.#closed ??= !this.#registration || this.#remove(this.#farewell(farewell));
    return this.#closed;
  }

  #remove(farewell) {
    return Registration.closeWith(this.#registration, farewell, this.#lastPut(farewell))
      .finally(this.#forgetExit);
  }

  // A program that has refused all values it ever got has failed, however it ends.
  #farewell(latest) {
    if (latest === FAILED || (this.#report.reason && !this.hasValues)) return FAILED;
    return (this.#firstFarewell ?? latest) || undefined;
  }
}

/**
 * Returns the first revision that was refused since the consumer was healthy, after a new report.
 * @param {number | undefined} failed @param {string} state @param {number} revision
 */
function firstFailure(failed, state, revision) {
  if (state === "healthy") return undefined;
  return state === "refused" ? Math.min(failed ?? revision, revision) : failed;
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

// Refuses a document for a check that has thrown nothing itself.
export class CheckReturnedFalse extends Error {
  constructor() {
    super("check has returned false");
  }
}

/**
 * Describes a refusal without the error's message, which may quote a secret. It names the fields
 * that an error of zod, or one like it, complains about.
 * @param {any} error
 * @param {() => Promise<string[]>} listKeys returns the document's keys, such as db/port
 */
export async function reasonFor(error, listKeys = async () => []) {
  if (error instanceof CheckReturnedFalse) return `the program's ${error.message}`;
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
