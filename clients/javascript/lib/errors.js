// The errors that callers get, and those of single attempts.

import { lacksFile } from "./files.js";
import { Deno, OWN_VIA } from "./runtime.js";
import { TIMED_OUT } from "./time.js";

const LOCK_LOST_CODES = ["stale_owner", "token_retired", "not_holder", "lock_lost"];
const UNTRUSTED_CODES = /^CERT_|^UNABLE_TO_(GET|VERIFY)_|SELF_SIGNED_CERT|^ERR_TLS_CERT_ALTNAME/;
// Deno's fetch gives no code. The text only improves the error, because a write that fails so is in
// doubt there anyway.
const UNTRUSTED_IN_DENO = /: invalid peer certificate: /;

export class FencekvError extends Error {
  constructor(problem, { requestBase, ...options } = /** @type {any} */ ({})) {
    super(problem.detail || problem.title, options);
    this.name = new.target.name;
    this.code = problem.code;
    this.status = problem.status ?? 0;
    this.outcome = problem.applied ? "applied" : problem.outcome ?? "not_applied";
    this.requestId = problem.requestId;
    this.requestBase = requestBase;
    this.problem = problem;
  }

  get temporary() {
    return ["unreachable", "no_token"].includes(this.code) || [429, 503, 504].includes(this.status);
  }
}

export class LockHeldError extends FencekvError {}
export class LockLostError extends FencekvError {}
export class OutcomeUnknownError extends FencekvError {}

// A node can't see every proxy, so the headers that only proxies add count too.
function passedProxy(headers) {
  return Boolean(OWN_VIA) || ["Fence-Proxied", "Server", "Via"].some((name) => headers.has(name));
}

const hints = new WeakMap();

// Returns the error for a node's problem. hintsOf knows what the headers add to it.
export function problemError(problem, headers) {
  const error = errorOf(problem);
  const seconds = Number(headers.get("Retry-After")?.match(/^\d+$/) ?? 0);
  hints.set(error, { proxied: passedProxy(headers), retryAfterMs: Math.min(seconds, 60) * 1000 });
  return error;
}

export function hintsOf(error) {
  return hints.get(error) ?? { proxied: false, retryAfterMs: 0 };
}

// A request without an answer is in doubt, unless Node.js says that it never got a connection.
export function failureOf(endpoint, cause, unsent = false) {
  if (cause instanceof FencekvError) return cause;
  const reason = cause?.cause ?? cause;
  const why = reason?.code ?? reason?.message;
  if (UNTRUSTED_CODES.test(reason?.code) || (Deno && UNTRUSTED_IN_DENO.test(why))) {
    const detail = `The certificate of ${endpoint} is not trusted (${why}).\n` +
      "Check the address, and pass the file of your CA as cacert or in FENCEKV_CACERT.";
    return errorOf({ code: "bad_endpoint", title: "Not trusted", detail }, { cause });
  }
  unsent ||= failedToConnect(cause);
  const detail = `${endpoint} does not respond (${why}).\nCheck the network, or use another node.`;
  const outcome = unsent ? "not_applied" : "unknown";
  return errorOf({ code: "unreachable", title: "No response", detail, outcome }, { cause });
}

export function failedToConnect(cause) {
  const reason = cause?.cause ?? cause;
  return (reason?.errors ?? [reason]).every((error) =>
    ["connect", "getaddrinfo"].includes(error?.syscall));
}

// Reports whether a try has ended without a word from a node.
export function isSilence(error) {
  return !error.status && ["unreachable", "bad_endpoint"].includes(error.code) && !lacksFile(error);
}

// Reports whether a silent endpoint has closed or refused a connection. A try costs it no work.
export function isDown({ status, cause }) {
  const reason = cause?.cause ?? cause;
  return !status && reason?.message !== TIMED_OUT && !/TIMED?OUT/.test(reason?.code);
}

// A try that was skipped fails like the last one at its endpoint.
export function skipError({ problem, cause }) {
  return errorOf({ ...problem, outcome: "not_applied" }, { cause });
}

export function replacedError() {
  const detail = "The secret was replaced during the request.\nSend it again.";
  return errorOf({ code: "unreachable", title: "No response", detail, outcome: "unknown" });
}

// A proxy or another server has answered.
export function strangerError(endpoint, { ok, status }) {
  return errorOf({
    code: status >= 500 || status === 408 || status === 429 ? "unreachable" : "bad_endpoint",
    title: "No response from a node",
    detail: `${endpoint} responds with status ${status}, but not as a fencekv node.\n` +
      "Check the address, whether it needs https://, and any proxy in between.",
    outcome: ok || status >= 500 ? "unknown" : "not_applied",
  });
}

// A proxy may have sent a first copy of the request to the right cluster.
export function otherStoreError(endpoint, { ok, status, headers }) {
  // The unknown of request_expired is only about the other store's records.
  const unknown = status !== 410 && headers.get("Fence-Outcome") === "unknown";
  const inDoubt = ok || status === 504 || unknown || passedProxy(headers);
  return errorOf({
    code: "unreachable",
    title: "Another cluster",
    detail: `${endpoint} belongs to another cluster than the one that this client uses.\n` +
      "Remove it from the endpoints.",
    outcome: inDoubt ? "unknown" : "not_applied",
  });
}

// "unauthenticated" is worth another connection, because there may be a new secret by now.
export function watchEndError({ code, detail }) {
  const status = { compacted: 410, forbidden: 403 }[code] ?? 503;
  return errorOf({ code, status, title: "The watch has ended", detail });
}

export function errorOf(problem, options) {
  if (LOCK_LOST_CODES.includes(problem.code)) return new LockLostError(problem, options);
  if (problem.outcome === "unknown") return new OutcomeUnknownError(problem, options);
  if (problem.code === "lock_held") return new LockHeldError(problem, options);
  return new FencekvError(problem, options);
}

export function invalid(detail, options) {
  return new FencekvError({ code: "invalid_request", title: "Invalid request", detail }, options);
}

// A misspelled condition must not turn into a write without one.
export function checkNoOptions(unknown) {
  const [name] = Object.keys(unknown);
  if (name) throw invalid(`There is no option "${name}".\nCheck its spelling.`);
}
