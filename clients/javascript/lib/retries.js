// The rules for retries. client/DESIGN.md has the reasons, and test/clients/contract the cases.

import { errorOf, hintsOf } from "./errors.js";

// These are the rules TryElsewhere, Conclusive or Recorded, NoSeal and EndsWait of
// httpapi/wire/table.go. The client adds bad_endpoint.
export const ENDPOINT_CODES = [
  "bad_endpoint", "internal", "removed_from_cluster", "route_not_found", "wrong_host",
];
const CONCLUSIVE_CODES = [
  "stale_owner", "not_holder", "revision_mismatch", "key_not_found", "request_sealed",
  "request_mismatch",
];
const UNSEALED_CODES = [
  ...CONCLUSIVE_CODES, "invalid_request", "too_large", "unsupported_media", "method_not_allowed",
  "unauthenticated", "forbidden",
];
const WAIT_END_CODES = ["lock_held", "forbidden", "unauthenticated"];

// Most elections are much shorter than the one second that Retry-After can say.
const ELECTION_PAUSES_MS = [20, 30, 50, 100, 200, 300, 400];

// Browsers resend a request when its connection breaks, without telling the page. Only the fetch of
// Node.js is known not to.
export const { process } = /** @type {any} */ (globalThis);
export const RESENDS_SILENTLY =
  !process?.versions?.node || "location" in globalThis || process.isBun;

// What the attempts of a request or a watch have shown. In each round, every endpoint gets one.
export const FIRST_ATTEMPT = {
  inDoubt: false, // an attempt may have taken effect, or still may
  queued: false, // a node has said that the acquire still waits
  tried: new Map(), // the endpoints of this round, with their errors if those may pass
  paused: 0, // ordinary pauses so far
  hurried: 0, // pauses that were short because of an election
  report: undefined, // the error of the last node that can't serve at the moment
  fault: undefined, // the lasting one that says most
};

// Returns what follows a failed attempt, and changes nothing. The step is "retry" after pauseMs,
// "restart" as a new request, "seal" and fail, or "fail". The error is the one to give up with.
// The attempt says whether its error may pass or is lasting at its endpoint, whether it ends a
// round, and which store the client knows now. The jitter is from 0.5 to 1.5.
export function decide(before, request, attempt, jitter) {
  const { endpoint, error, passing, lasting, endsRound, storeId } = attempt;
  const { newId, reads, waitEnd } = request;
  const state = { ...before };
  const then = (step, pauseMs = 0) => ({ state, step, pauseMs, error });
  state.inDoubt ||= state.queued && !WAIT_END_CODES.includes(error.code);
  if (newId && !state.inDoubt && hasOutdatedBase(request, error, storeId)) return then("restart");
  state.inDoubt ||= !reads && mayHaveApplied(request, error);

  if (passing) {
    if (error.status) state.report = error;
  } else if (lasting) {
    if (weightOf(error) >= weightOf(state.fault ?? error)) state.fault = error;
  } else {
    // Another copy could arrive after a lock or a schema has changed.
    const hasCopies = hintsOf(error).proxied || (waitEnd && state.inDoubt);
    const settled = error.outcome !== "not_applied" || UNSEALED_CODES.includes(error.code);
    return then(newId && hasCopies && !settled ? "seal" : "fail");
  }
  state.tried = new Map(state.tried).set(endpoint, passing && error);
  if (!endsRound && error.code !== "no_token") return then("retry");

  // A refused secret is final even if some nodes are down. Each further attempt would be a guess.
  const mayPass = [...state.tried.values()].filter(Boolean);
  const refused = state.fault?.status === 401 && !mayPass.some(({ status }) => status);
  state.tried = new Map();
  if (mayPass.length === 0 || refused) return { ...then("fail"), error: state.fault };
  if (state.report?.code === "no_leader" && state.hurried < ELECTION_PAUSES_MS.length) {
    return then("retry", ELECTION_PAUSES_MS[state.hurried++] * jitter);
  }
  const usualMs = Math.min(100 * 1.6 ** state.paused++, 2000) * jitter;
  return then("retry", Math.max(usualMs, hintsOf(error).retryAfterMs));
}

function weightOf({ status }) {
  return Math.sign(status) + Number(status === 401);
}

// Reports whether another attempt may succeed, even at the same endpoint.
export function isPassing({ temporary, status, outcome }) {
  return temporary || (status >= 500 && outcome === "unknown");
}

// After a silent resend, even the first answer can be about a second copy. The store notices that,
// but a node that is unavailable can't, and neither can a proxy.
export function mayHaveApplied({ requestId, requestBase }, error) {
  if (error.code === "no_token") return false;
  const undecided =
    error.temporary || ["bad_endpoint", "removed_from_cluster"].includes(error.code);
  // A node needs the base to see that the secret has just ended.
  const unchecked = error.status === 401 && hintsOf(error).proxied && requestId && !requestBase;
  return error.outcome === "unknown" || (undecided && mayHideCopy(error)) || Boolean(unchecked);
}

function mayHideCopy(error) {
  return RESENDS_SILENTLY || hintsOf(error).proxied;
}

// Reports whether the store has refused a request, and can't tell whether it has run before. Its
// base may come from before a restore, or from another store.
function hasOutdatedBase(request, error, storeId) {
  const otherStore = request.storeId && request.storeId !== storeId;
  return !mayHideCopy(error) && error.problem.horizon > (otherStore ? 0 : request.requestBase);
}

// Turns the failure of the last attempt into that of the whole request.
export function finalError(request, last, inDoubt) {
  let [{ requestId, requestBase }, { problem, cause }] = [request, last];
  const conclusive = CONCLUSIVE_CODES.includes(problem.code) && problem.outcome !== "unknown";
  const outcome = inDoubt && !conclusive ? "unknown" : "not_applied";
  if (outcome === "unknown") requestBase ??= null; // marks a resend, even without a base
  if (outcome === "unknown" && last.status && problem.outcome !== "unknown") {
    // The node's text may say that nothing changed, but it knows only the last attempt.
    const detail = `The last attempt got ${problem.code}, but another one may have taken effect.`;
    [problem, cause] = [{ ...problem, detail }, last];
  }
  return errorOf({ ...problem, outcome, requestId }, { requestBase, ...(cause && { cause }) });
}
