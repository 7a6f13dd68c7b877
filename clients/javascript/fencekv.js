// The fencekv client for Node.js and for pages that fencekv serves.
//
//   const kv = new Client(["https://n1:8700", "https://n2:8700", "https://n3:8700"], { secret });
//   await kv.withLock("app/report", { waitMs: 60_000 }, async (lock) => {
//     await lock.put("app/report", await makeReport(lock.signal));
//   });
//
// fencekv.d.ts describes every method. This file has four parts:
// - Client turns methods into requests.
// - Lock keeps a lease alive, and knows how long it lasts.
// - Nodes sends and resends requests, and works out what became of them.
// - Endpoints chooses where each attempt goes.

const CLEANUP_MS = 5000; // to give back a lock. By default, that is enough to try a second node
const CLOCK_CHECK_MS = 250; // timers stop during a suspend, so a lock looks at the clocks often
const MAX_BASE_AGE_MS = 1000; // with an old base, the store takes a new request for expired
const MAX_SILENCE_MS = 25_000; // of a watch. Then the node may have stopped
const MAX_PART_MS = 7000; // of a wait. After a frozen leader, the place is kept for 10 s
const MAX_ANSWER = 64 * 2 ** 20; // bytes. No answer or event of a node is that long
const LIST_ATTEMPTS = 5; // of listAll, if its revision is gone before the last page
const MIN_CONTACT_MS = 250; // the least time that an endpoint gets to show that it works
const MAX_ADDRESSES = 32; // of one name

// These errors are about one endpoint. Another one may serve the request.
const ENDPOINT_CODES = [
  "bad_endpoint", "internal", "removed_from_cluster", "route_not_found", "wrong_host",
];
const LOCK_LOST_CODES = ["stale_owner", "token_retired", "not_holder", "lock_lost"];
// These refusals hold for every copy of a request. Others are only about the last one.
const CONCLUSIVE_CODES = [
  "stale_owner", "not_holder", "revision_mismatch", "key_not_found", "request_sealed",
  "request_mismatch",
];
// This is how an ordinary wait ends without the lock.
const WAIT_END_CODES = ["lock_held", "forbidden", "unauthenticated"];
// A malformed request is always refused, and a caller without the right to write can't seal.
const UNSEALED_CODES = [
  ...CONCLUSIVE_CODES, "invalid_request", "too_large", "unsupported_media", "method_not_allowed",
  "unauthenticated", "forbidden",
];

// Browsers resend a request when its connection breaks, without telling the page. Only the fetch of
// Node.js is known not to.
const { process } = globalThis;
const RESENDS_SILENTLY = !process?.versions?.node || "location" in globalThis || process.isBun;

// The refusals that came through a proxy, which may resend, too.
const proxied = new WeakSet();

export class FencekvError extends Error {
  constructor(problem, { requestBase, ...options } = {}) {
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
    return this.code === "unreachable" || [429, 503, 504].includes(this.status);
  }
}

export class LockHeldError extends FencekvError {}
export class LockLostError extends FencekvError {}
export class OutcomeUnknownError extends FencekvError {}

export class Client {
  #nodes;

  constructor(endpoints, options = {}) {
    this.#nodes = new Nodes([endpoints].flat(), options);
  }

  static fromEnv(options = {}, env = process?.env ?? {}) {
    const { FENCEKV_CACERT: cacert, FENCEKV_CERT: cert, FENCEKV_KEY: key } = env;
    const allowPlaintext = env.FENCEKV_INSECURE_ALLOW_PLAINTEXT === "true";
    const secret = options.loginTokenFile ? undefined : env.FENCEKV_AUTH_TOKEN;
    options = { secret, cacert, cert, key, allowPlaintext, ...options };
    if (!options.secret) options = { loginTokenFile: env.FENCEKV_LOGIN_TOKEN_FILE, ...options };
    const scheme = options.cacert || options.cert ? "https://" : "http://";
    const endpoints = (env.FENCEKV_ADDR || "http://127.0.0.1:8700").split(",")
      .map((text) => text.trim()).filter(Boolean)
      .map((text) => (/^[^/]+:\d+\/?$/.test(text) ? scheme + text : text));
    return new Client(endpoints, options);
  }

  get storeId() {
    return this.#nodes.storeId;
  }

  async get(key, { signal, ...query } = {}) {
    const { headers, bytes } = await this.#nodes.read({ path: pathOf("kv", key), query, signal });
    return {
      bytes,
      text: textOf(bytes),
      contentType: headers.get("Content-Type") ?? "",
      revision: Number(headers.get("ETag")?.match(/\d+/)),
      version: Number(headers.get("Fence-Version")),
    };
  }

  async meta(key, options) {
    return this.read(pathOf("kv", key), { ...options, meta: true });
  }

  async list(options) {
    return this.read("/v1/kv", options);
  }

  async listAll({ signal, ...options } = {}) {
    for (let attempts = 1; ; attempts++) {
      try {
        return await this.#listPages({ limit: 1000, ...options }, signal);
      } catch (error) {
        if (error?.code !== "compacted" || attempts === LIST_ATTEMPTS) throw error;
      }
    }
  }

  async changes(options) {
    return this.read("/v1/history", options);
  }

  async diff({ signal, ...options } = {}) {
    const keys = [];
    for (let query = { limit: 1000, ...options }, { storeId } = this; ; ) {
      const answer = await this.#nodes.read({ path: "/v1/diff", query, storeId, signal });
      const { next, ...page } = jsonOf(answer);
      keys.push(...page.keys);
      if (!next) return { ...page, keys };
      query = { ...query, after: next, to: page.to };
      storeId = storeIdOf(answer);
    }
  }

  async erase(key, options) {
    return this.#write(post(pathOf("erase", key)), options);
  }

  async policies(options) {
    return (await this.read("/v1/policies", options)).policies;
  }

  async setPolicy(prefix, change, options) {
    return this.#write({ ...post(pathOf("policies", prefix), change), method: "PUT" }, options);
  }

  async put(key, value, options) {
    return this.#write({ method: "PUT", path: pathOf("kv", key), body: encode(value) }, options);
  }

  async putWithTtl(key, value, { ttlMs, contentType, ifRevision, ...options } = {}) {
    const lease = { holder: "put with a TTL", ttlMs, replace: true };
    const put = { key, valueBase64: btoa(latin1(encode(value))), contentType, ifRevision };
    return this.#write(post(pathOf("acquire", key), { ...lease, ...put }), options);
  }

  async delete(key, options) {
    return this.#write({ method: "DELETE", path: pathOf("kv", key) }, options);
  }

  async txn(transaction, options) {
    return this.#write({ ...txnRequest(transaction), scope: transaction.resource }, options);
  }

  async checkTxn(transaction, options) {
    return (await this.#ask(txnRequest(transaction), { "dry-run": true }, options)).refusals;
  }

  async rollback(prefix, target, options) {
    return this.#write(post(pathOf("rollback", prefix), { ...target }), options);
  }

  async checkRollback(prefix, target, options) {
    return this.#ask(post(pathOf("rollback", prefix), { ...target }), { "dry-run": true }, options);
  }

  async writeOnly(keys, options) {
    return (await this.#ask(post("/v1/write-only", { keys }), {}, options)).writeOnly;
  }

  async touch(resource, options) {
    return this.#write(post(pathOf("touch", resource)), options);
  }

  async *watch({ prefix, after, signal, onRetry, ...others } = {}) {
    const { storeId = after > 0 ? this.storeId : undefined, ...unknown } = others;
    checkNoOptions(unknown);
    const source = { storeId };
    let failures = 0;
    const failover = new Failover();
    while (!signal?.aborted) {
      try {
        for await (const event of this.#nodes.events({ prefix, after }, source, failover, signal)) {
          if (signal?.aborted) return;
          after = Math.max(after ?? 0, event.revision);
          failures = 0;
          failover.reset();
          yield event;
        }
      } catch (error) {
        if (signal?.aborted) return;
        if (failover.final) throw failover.final;
        onRetry?.(error);
      }
      await sleep(backoff(failures++, 2000), signal);
    }
  }

  async withLock(resource, options, work) {
    if (typeof options === "function") return this.withLock(resource, {}, options);
    const lock = await this.lock(resource, options);
    let result, releaseError;
    try {
      result = await work(lock);
      if (lock.signal.aborted && lock.signal.reason instanceof LockLostError) {
        throw lock.signal.reason;
      }
    } catch (error) {
      // The functions of Node.js wrap the reason in an AbortError.
      throw error?.name === "AbortError" && lock.signal.aborted ? lock.signal.reason : error;
    } finally {
      // If this fails, the lease ends by itself.
      await lock.release({ signal: AbortSignal.timeout(CLEANUP_MS) })
        .catch((error) => (releaseError = error));
    }
    if (releaseError instanceof LockLostError) throw releaseError;
    return result;
  }

  async lock(resource, { ttlMs = 15_000, graceMs = ttlMs / 10, ...options } = {}) {
    if (!(graceMs >= 0 && graceMs <= ttlMs / 2)) {
      throw invalid(`graceMs is ${graceMs}.\nUse a number from 0 to half of ttlMs.`);
    }
    const answer = await this.#acquire(resource, { ...options, ttlMs });
    const lock = await Lock.start(this, this.#nodes, answer, graceMs, options.signal);
    if (options.slots) lock.slot = Number(lock.resource.slice(resource.length, -1));
    return lock;
  }

  async acquire(resource, options) {
    return jsonOf(await this.#acquire(resource, options));
  }

  async renew({ resource, leaseId }, { signal, ...fields } = {}) {
    const request = post(pathOf("renew", resource), { ...fields, leaseId });
    return jsonOf(await this.#nodes.send({ ...request, signal }));
  }

  // A lease ends only once, so a release needs no base.
  async release({ resource, leaseId }, options) {
    const request = post(pathOf("release", resource), { leaseId });
    return this.#write(request, { requestId: await randomId(), ...options });
  }

  async revoke(resource, { token, ...options } = {}) {
    return this.#write({ ...post(pathOf("revoke", resource)), query: { token } }, options);
  }

  async fenced(key, options) {
    return (await this.read(pathOf("fenced", key), options)).fenced;
  }

  async getLock(resource, options) {
    return this.read(pathOf("locks", resource), options);
  }

  async listLocks(options) {
    return this.read("/v1/locks", options);
  }

  async decisions(options) {
    return this.read("/v1/decisions", options);
  }

  async timeline(resource, options) {
    return this.read(pathOf("timeline", resource), options);
  }

  async request(scope, id, options) {
    return this.read(pathOf("requests", scope), { ...options, id });
  }

  async seal(scope, id, { signal, requestBase } = {}) {
    const request = { ...post(pathOf("seal", scope)), query: { id }, requestBase, signal };
    return jsonOf(await this.#nodes.send(request));
  }

  async whoami(options) {
    return this.read("/v1/access/whoami", options);
  }

  async status(options) {
    return this.read("/v1/status", options);
  }

  async read(path, { signal, ...query } = {}) {
    // Any other beginning would become part of the host's name, and send the secret elsewhere.
    if (!/^\/[^?#]*$/.test(path)) {
      throw invalid(`"${path}" is not a path.\nBegin with a slash. Pass parameters as options.`);
    }
    return jsonOf(await this.#nodes.read({ path, query, signal }));
  }

  // Sends a POST that changes nothing.
  async #ask(request, query, { signal, ...unknown } = {}) {
    checkNoOptions(unknown);
    return jsonOf(await this.#nodes.read({ ...request, query, signal }));
  }

  async #listPages(query, signal) {
    const first = await this.#nodes.read({ path: "/v1/kv", query, signal });
    const storeId = storeIdOf(first);
    let page = jsonOf(first);
    const { keys, storeRevision } = page;
    while (page.next) {
      query = { ...query, after: page.next, revision: storeRevision };
      page = jsonOf(await this.#nodes.read({ path: "/v1/kv", query, storeId, signal }));
      keys.push(...page.keys);
    }
    return { keys, storeRevision, storeId };
  }

  async #write(request, options = {}) {
    const { token, ifRevision, reason, contentType, ...others } = options;
    const { requestId, requestBase, signal, ...unknown } = others;
    checkNoOptions(unknown);
    const headers = {
      "Fence-Token": token,
      "If-Match": ifRevision === undefined ? undefined : `"${ifRevision}"`,
      "Change-Reason": reason && latin1(encode(reason)),
      "Content-Type": contentType,
      ...request.headers,
    };
    return jsonOf(await this.#nodes.write({ ...request, headers, requestId, requestBase, signal }));
  }

  async #acquire(resource, { signal, waitMs = 0, value, ...fields }) {
    if (!(Number.isFinite(waitMs) && waitMs >= 0)) {
      throw invalid(`waitMs is ${waitMs}.\nUse a number from 0 to 86400000.`);
    }
    if (value !== undefined) fields.valueBase64 = btoa(latin1(encode(value)));
    fields.holder ??= await defaultHolder();
    const request = post(pathOf("acquire", resource), fields);
    const waitEnd = performance.now() + waitMs;
    // Each attempt asks only for the rest of the wait.
    const body = () =>
      JSON.stringify({ ...fields, waitMs: waitMs && Math.max(1, Math.floor(until(waitEnd))) });
    // Proxies take a long silence for a failure of the node.
    const headers = { ...request.headers, Prefer: waitMs > 0 && "respond-async, wait=5" };
    for (let failures = 0; ; failures++) {
      try {
        return await this.#nodes.write({ ...request, headers, body, waitEnd, signal });
      } catch (error) {
        // No answer arrived for so long that the place in the queue, or even the lease, is gone.
        if (["not_holder", "request_expired"].includes(error?.code) && until(waitEnd) > 0) {
          await sleep(backoff(failures, 2000), signal);
          continue;
        }
        if (error?.outcome !== "unknown") throw error;
        if (!(await this.#undoAcquire(resource, request, error))) throw error;
        signal?.throwIfAborted();
        throw errorOf({ ...error.problem, outcome: "not_applied" }, { cause: error.cause });
      }
    }
  }

  // Keeps a lock from going to a caller that has given up, and reports whether that worked.
  async #undoAcquire(resource, request, { requestId, requestBase }) {
    const signal = AbortSignal.timeout(CLEANUP_MS);
    try {
      const { state } = await this.seal(resource, requestId, { requestBase, signal });
      if (state !== "applied") return state !== "unknown";
      // Only the answer to the acquire has the lease ID.
      const lease = await this.#write(request, { requestId, requestBase, signal });
      await this.release(lease, { signal });
      return true;
    } catch (error) {
      // The store never forgets a request that waits or holds a lock, and refuses an expired one.
      return ["not_holder", "request_expired"].includes(error.code);
    }
  }
}

// A lease is counted from when the last answered request was sent. The store counts from when it
// decided, which is later. So nobody else gets the lock while remainingMs is above zero.
class Lock {
  slot;
  #client;
  #nodes;
  #lease; // the answer to the acquire
  #graceMs;
  #releaseId;
  #released; // the answer to the release
  #ended = new AbortController();
  #sent; // a Stopwatch, started with the last answered request
  #lastsMs; // from then on
  #renewing = false;
  #renewalError;
  #timer;

  constructor(client, nodes, answer, graceMs) {
    this.#client = client;
    this.#nodes = nodes;
    this.#lease = jsonOf(answer);
    this.#graceMs = graceMs;
    this.#countFrom(answer);
    this.resource = this.#lease.resource;
    this.token = this.#lease.token;
    this.signal = this.#ended.signal;
  }

  static async start(client, nodes, answer, graceMs, signal) {
    const lock = new Lock(client, nodes, answer, graceMs);
    try {
      // After a wait, the lock was granted an unknown time after the acquire was sent.
      if (lock.#untilRenewal() <= 0) await lock.#renew(signal);
      signal?.throwIfAborted();
    } catch (error) {
      await lock.release({ signal: AbortSignal.timeout(CLEANUP_MS) }).catch(() => {});
      signal?.throwIfAborted();
      throw lock.#lostError("it could not be renewed after the wait", error);
    }
    lock.#keepAlive(signal);
    return lock;
  }

  get remainingMs() {
    return Math.max(0, Math.floor(this.#lastsMs - this.#sent.elapsedMs));
  }

  async put(key, value, options) {
    return this.#guard(options, (token) => this.#client.put(key, value, { ...options, token }));
  }

  async delete(key, options) {
    return this.#guard(options, (token) => this.#client.delete(key, { ...options, token }));
  }

  async txn(ops, options) {
    return this.#guard(options, (token) =>
      this.#client.txn({ resource: this.resource, tokens: [token], ops }, options));
  }

  async release(options) {
    this.#lastsMs = 0;
    this.#ended.abort(new DOMException("The lock was released.", "AbortError"));
    const requestId = await (this.#releaseId ??= randomId());
    this.#released ??= await this.#client.release(this.#lease, { ...options, requestId });
  }

  // A write that has begun continues even if the lock ends, and so does a resend. The token makes
  // that safe, and the caller learns the outcome.
  async #guard(options, write) {
    if (options?.requestBase === undefined) this.signal.throwIfAborted();
    try {
      return await write(this.token);
    } catch (error) {
      if (error instanceof LockLostError) this.#endByRefusal(error);
      throw error;
    }
  }

  #keepAlive(callerSignal) {
    const unlisten = onAbort(callerSignal, () => this.#ended.abort(callerSignal.reason));
    onAbort(this.signal, () => {
      clearTimeout(this.#timer);
      unlisten();
    });
    // No timer fires while the event loop is blocked. So asking the signal checks the clocks.
    const aborted = () => {
      this.#endIfExpired();
      return Reflect.get(AbortSignal.prototype, "aborted", this.signal);
    };
    const throwIfAborted = () => {
      if (aborted()) throw this.signal.reason;
    };
    Object.defineProperty(this.signal, "aborted", { get: aborted });
    Object.defineProperty(this.signal, "throwIfAborted", { value: throwIfAborted });
    this.#tick();
  }

  // This never waits for a renewal, because that may hang.
  #tick() {
    clearTimeout(this.#timer);
    if (this.signal.aborted) return;
    if (!this.#renewing && this.#untilRenewal() <= 0) this.#renewInBackground();
    const untilRenewal = this.#renewing ? Infinity : this.#untilRenewal();
    const next = Math.min(CLOCK_CHECK_MS, untilRenewal, this.remainingMs - this.#graceMs);
    this.#timer = setTimeout(() => this.#tick(), Math.max(0, next));
  }

  async #renewInBackground() {
    this.#renewing = true;
    try {
      await this.#renew(this.signal);
    } catch (error) {
      if (endsLease(error)) this.#endByRefusal(error); // otherwise the time is up
    }
    this.#renewing = false;
    this.#tick();
  }

  // A renewal has no request ID, so its answer can't be the replay of an earlier one.
  async #renew(signal) {
    const { leaseId, ttlMs } = this.#lease;
    const answer = await this.#nodes.send({
      ...post(pathOf("renew", this.resource), { leaseId }),
      signal,
      deadline: performance.now() + ttlMs,
      attemptMs: Math.max(ttlMs / 6, 250),
      maxPauseMs: Math.min(ttlMs / 20, 1000),
      probes: false, // a renewal does no harm anywhere
      shouldRetry: (error) => {
        this.#renewalError = error;
        return !endsLease(error);
      },
    });
    if (!this.signal.aborted) this.#countFrom(answer);
  }

  #countFrom(answer) {
    this.#sent = answer.sent;
    this.#lastsMs = jsonOf(answer).remainingMs;
    this.#renewalError = undefined;
  }

  #untilRenewal() {
    return this.remainingMs - (this.#lease.ttlMs * 2) / 3;
  }

  #endIfExpired() {
    if (this.remainingMs > this.#graceMs || this.signal.reason !== undefined) return;
    const why = this.#renewing
      ? "no renewal was answered in time"
      : "the event loop was blocked, the process was paused, or the clock was set forward";
    this.#ended.abort(this.#lostError(why, this.#renewalError));
  }

  #endByRefusal(refusal) {
    this.#lastsMs = 0;
    this.#ended.abort(this.#lostError(`the store answered ${refusal.code}`, refusal));
  }

  #lostError(why, cause) {
    const { resource, token } = this;
    const detail = `The lock "${resource}" with token ${token} is lost: ${why}.\n` +
      "Stop the work. Somebody else may have the lock now.";
    return errorOf({ code: "lock_lost", title: "Lock lost", detail, resource, token }, { cause });
  }
}

function endsLease(error) {
  return ["not_holder", "unauthenticated", "forbidden"].includes(error?.code);
}

// Uses the clock that has advanced more. The monotonic one stops while the machine is suspended,
// and the wall clock can be set back.
class Stopwatch {
  #monotonic = performance.now();
  #wall = Date.now();

  get elapsedMs() {
    return Math.max(performance.now() - this.#monotonic, Date.now() - this.#wall);
  }
}

// Nodes forward requests to the leader, so the secret never goes to an address that the caller has
// not listed.
class Nodes {
  #endpoints;
  #fetch;
  #direct; // replaces fetch where that can't do the job
  #timeoutMs;
  #retryReads;
  #readSecret;
  #secret; // the latest result of readSecret
  #tokenFile; // to log in with
  #session; // of the last login: its secret, a Stopwatch, and lastsMs and renewAfterMs on that
  #loggingIn; // a promise, while a login is under way
  #base; // a revision that a store has reached, the store's ID, and a Stopwatch for its age
  storeId; // of the store that the last revision came from

  constructor(endpoints, options) {
    const { secret, loginTokenFile, allowPlaintext, timeoutMs = 10_000, ...others } = options;
    const { retryReads = true, fetch, cacert, cert, key, ...unknown } = others;
    checkNoOptions(unknown);
    if (endpoints.length === 0) throw invalid("There is no endpoint.\nList the URLs of the nodes.");
    if (!(timeoutMs > 0 && timeoutMs < 2 ** 31)) {
      throw invalid(`timeoutMs is ${timeoutMs}.\nUse a number from 1 to ${2 ** 31 - 1}.`);
    }
    if (!cert !== !key) throw invalid("cert and key go together.\nGive both, or neither.");
    const urls = [...new Set(endpoints.map(parseEndpoint))];
    this.#endpoints = new Endpoints(urls, !fetch && !RESENDS_SILENTLY);
    this.#direct = new DirectHttp({ ca: cacert, cert, key });
    if (secret && loginTokenFile) {
      throw invalid("There are two credentials.\nPass secret or loginTokenFile.");
    }
    this.#tokenFile = loginTokenFile;
    if ((secret || loginTokenFile) && !allowPlaintext && !urls.every(isConfidential)) {
      throw invalid("A secret must not cross the network unencrypted.\nUse an https:// address.");
    }
    if (typeof secret === "function") this.#readSecret = secret;
    else this.#secret = parseSecret(secret ?? "");
    this.#fetch = fetch;
    this.#timeoutMs = timeoutMs;
    this.#retryReads = retryReads;
  }

  read(request) {
    const once = !this.#retryReads && { attemptMs: this.#timeoutMs, once: true };
    const storeId = request.query?.revision ? this.storeId : undefined;
    return this.send({ method: "GET", storeId, ...request, ...once, reads: true });
  }

  // Gives all attempts the same ID and base, so that the write takes effect at most once.
  async write(request) {
    const deadline = (request.waitEnd ?? performance.now()) + this.#timeoutMs;
    // An ID from the caller may have been sent before, so only the caller knows its base.
    if (request.requestId !== undefined) {
      if (!request.requestId) throw invalid("requestId is empty.\nLeave it out to get a new one.");
      return this.send({ ...request, deadline, inDoubt: request.requestBase !== undefined });
    }
    if (!this.#base || this.#base.age.elapsedMs > MAX_BASE_AGE_MS) {
      const { signal } = request;
      this.#learnBase(await this.read({ path: "/v1/access/whoami", deadline, signal }));
    }
    const { revision: requestBase, storeId } = this.#base;
    const identity = { requestId: await randomId(), requestBase, storeId, newId: true };
    const answer = await this.send({ ...request, ...identity, deadline });
    this.#learnBase(answer);
    return answer;
  }

  // Makes attempts until one succeeds, one is refused, or the time is up.
  async send({
    deadline = performance.now() + this.#timeoutMs,
    waitEnd = 0, // until then the node may wait for a lock before it answers
    attemptMs = Math.max(this.#timeoutMs / 3, 1000),
    maxPauseMs = 1000,
    shouldRetry = isPassing,
    once = false,
    probes = !once,
    inDoubt = false, // an earlier attempt may have taken effect, or still may
    newId = false, // nobody else knows the request ID
    reads = false, // the request changes nothing, so its outcome is never in doubt
    ...request
  }) {
    const { signal } = request;
    const failover = new Failover();
    let queued = false; // a node has said that the acquire still waits
    let failure;
    while (!signal?.aborted) {
      const [endpoint = this.#endpoints.current, spare] = this.#endpoints.untried(failover.tried);
      try {
        if (probes) await this.#probe(endpoint, spare, request, attemptMs, deadline);
        const waitMs = until(waitEnd);
        const limitMs = waitMs ? Math.min(attemptMs + waitMs, MAX_PART_MS) : attemptMs;
        const answer = await this.#attempt(endpoint, request, Math.min(limitMs, until(deadline)));
        if (!waitEnd || answer.headers.get("Fence-Outcome") !== "unknown") return answer;
        queued = true;
        failover.reset();
        continue;
      } catch (error) {
        inDoubt ||= queued && !WAIT_END_CODES.includes(error.code);
        const unapplied = newId && !inDoubt && !mayHideCopy(error);
        if (unapplied && hasOutdatedBase(request, error, this.storeId)) {
          const { horizon, revision = 0 } = error.problem;
          const base = { requestBase: Math.max(horizon, revision), storeId: this.storeId };
          request = { ...request, ...base, requestId: await randomId() };
          if (until(deadline) > 0) continue;
          throw errorOf({ ...error.problem, outcome: "not_applied" });
        }
        inDoubt ||= !reads && mayHaveApplied(request, error);
        if (signal?.aborted) break;
        const retry = shouldRetry(error);
        if (!retry && !this.#isLasting(error)) {
          if (newId && isWorthSealing(error)) inDoubt = !(await this.#seal(request, deadline));
          throw finalError(request, error, inDoubt);
        }
        await this.#leave(endpoint, error, Math.min(attemptMs, until(deadline)) / 4);
        if (once) throw finalError(request, error, inDoubt);
        failover.add(endpoint, error, !retry);
        failure = failover.report ?? failover.fault ?? error;
      }
      const roundIsOver = this.#endpoints.untried(failover.tried).length === 0;
      const pauseMs = roundIsOver ? backoff(failover.rounds, maxPauseMs) : 0;
      if (roundIsOver) failover.endRound();
      if (failover.final) throw finalError(request, failover.final, inDoubt);
      // An attempt without time for an answer would only put the outcome in doubt.
      const spareMs = until(deadline) - Math.min(attemptMs, this.#timeoutMs) / 3;
      if (spareMs <= 0) throw finalError(request, failure, inDoubt);
      await sleep(Math.min(pauseMs, spareMs), signal);
    }
    inDoubt ||= queued;
    if (!inDoubt) throw signal.reason;
    const detail = "The request was aborted after it was sent.\nResend or seal it.";
    const error = errorOf({ code: "aborted", title: "Aborted", detail }, { cause: signal.reason });
    throw finalError(request, error, inDoubt);
  }

  // Seals a refused request, and reports whether no copy of it took effect.
  async #seal({ path, scope, requestId: id, requestBase, storeId, signal }, deadline) {
    try {
      const seal = post(pathOf("seal", scope ?? decodeURIComponent(path.split("/")[3])));
      const request = { ...seal, query: { id }, requestBase, storeId, signal, deadline };
      return ["sealed", "refused"].includes(jsonOf(await this.send(request)).state);
    } catch {
      return false;
    }
  }

  // Yields the events of one connection, and throws the reason for its end. If no other connection
  // can succeed, it sets failover.final. The first node that names its store sets source.storeId,
  // and other stores then refuse the watch.
  async *events(query, source, failover, signal) {
    const [endpoint = this.#endpoints.current] = this.#endpoints.untried(failover.tried);
    const headers = { Accept: "application/x-ndjson" };
    const request = { method: "GET", path: "/v1/watch", query, headers, ...source };
    const exchange = new Exchange(signal);
    try {
      const response = this.#open(endpoint, request, exchange);
      const attemptMs = Math.max(this.#timeoutMs / 3, 1000);
      const storeId = storeIdOf(await exchange.limit(attemptMs, response));
      source.storeId ||= storeId;
      const lines = linesOf(exchange.chunks());
      for (;;) {
        const { value, done } = await exchange.limit(MAX_SILENCE_MS, lines.next());
        if (done) throw new Error("the connection was closed");
        const event = JSON.parse(value);
        if (event.type === "end") throw watchEndError(event);
        // Other types come from a newer release, so their fields may mean anything.
        if (event.type === "change" || event.type === "bookmark") yield event;
      }
    } catch (cause) {
      const error = finalError(request, failureOf(endpoint.url, cause), false);
      if (signal?.aborted) throw error;
      await this.#leave(endpoint, error, this.#timeoutMs / 3);
      if (!isPassing(error) && !this.#isLasting(error)) failover.final = error;
      failover.add(endpoint, error, !isPassing(error));
      if (this.#endpoints.untried(failover.tried).length === 0) failover.endRound();
      throw error;
    } finally {
      exchange.close();
    }
  }

  // Makes sure that an endpoint works, if the request could suffer from finding that out. A write
  // must not go to another cluster, nor be put in doubt by a server that is no node. And an
  // endpoint that hangs must leave time for the next one.
  async #probe(endpoint, spare, { method, signal }, attemptMs, deadline) {
    if (endpoint.confirmed || !(this.#endpoints.several || endpoint.unresolved)) return;
    const shareMs = Math.max(until(deadline) / 2, MIN_CONTACT_MS);
    const hurried = (spare || endpoint.unresolved) && shareMs < attemptMs;
    if (!hurried && (method === "GET" || !this.#endpoints.storeId)) return;
    const limitMs = Math.min(hurried ? shareMs : attemptMs, until(deadline));
    try {
      await this.#attempt(endpoint, { method: "GET", path: "/v1/status", signal }, limitMs);
    } catch (error) {
      if (error.status && !this.#isLasting(error)) return; // a node of the store has answered
      throw errorOf({ ...error.problem, outcome: "not_applied" }, { cause: error.cause });
    }
  }

  async #attempt(endpoint, request, limitMs) {
    const sent = new Stopwatch();
    const exchange = new Exchange(request.signal);
    try {
      const answer = this.#open(endpoint, request, exchange).then(async (response) =>
        ({ sent, headers: response.headers, bytes: await exchange.bytes() }));
      return await exchange.limit(limitMs, answer);
    } catch (cause) {
      throw failureOf(endpoint.url, cause, exchange.unsent);
    } finally {
      exchange.close();
    }
  }

  // Returns a node's successful response. Its body is left for `exchange` to read.
  async #open(endpoint, request, exchange, mayRefresh = !request.loginToken) {
    const { method, path, query = {}, body } = request;
    const secret = request.loginToken ?? (this.#tokenFile
      ? await this.#sessionSecret(endpoint, exchange)
      : this.#secret ?? (await this.#refreshSecret()));
    const url = new URL(endpoint.url + path);
    url.search = new URLSearchParams(present(query));
    const send = this.#fetch ?? this.#direct.fetchFor(endpoint) ?? fetch;
    const response = await send(url.href, {
      method,
      headers: headersOf(request, secret),
      body: typeof body === "function" ? body() : body,
      signal: exchange.signal,
      redirect: "manual",
    });
    exchange.adopt(response);
    if (!response.headers.has("Fencekv-Node")) throw strangerError(endpoint.url, response);
    if (!this.#endpoints.accepts(endpoint, storeIdOf(response))) {
      throw otherStoreError(endpoint.url, response);
    }
    if (response.ok || [409, 412, 423].includes(response.status)) {
      this.#endpoints.learn(endpoint, storeIdOf(response));
    }
    if (response.headers.has("Fence-Revision")) this.storeId = storeIdOf(response) ?? this.storeId;
    if (response.ok) return response;
    const problem = jsonOf({ bytes: await exchange.bytes() });
    if (!problem.code || !problem.outcome) throw strangerError(endpoint.url, response);
    const error = errorOf(problem);
    if (passedProxy(response.headers)) proxied.add(error);
    if (response.status !== 401 || !mayRefresh) throw error;
    if (this.#tokenFile) {
      if (this.#session?.secret === secret) this.#session = undefined;
      if (mayHaveApplied(request, error)) throw replacedError();
      return this.#open(endpoint, request, exchange, false);
    }
    if (!this.#readSecret) throw error;
    if (!mayHaveApplied(request, error)) {
      if ((await this.#refreshSecret()) === secret) throw error;
      return this.#open(endpoint, request, exchange, false);
    }
    // A proxy may have sent a first copy with a valid secret, so the doubt must reach the caller.
    if ((await this.#refreshSecret().catch(() => secret)) === secret) throw error;
    throw replacedError();
  }

  // Returns a valid secret, and logs in at the endpoint if there is none. Once half of a session is
  // over, it gets the next one in the background. So renewals don't wait for a login.
  async #sessionSecret(endpoint, exchange) {
    const logIn = () =>
      (this.#loggingIn ??= this.#logIn(endpoint).finally(() => (this.#loggingIn = undefined)));
    const session = this.#session;
    const ageMs = session?.age.elapsedMs;
    if (!(ageMs < session?.lastsMs)) {
      exchange.unsent = true;
      const secret = await logIn();
      exchange.signal.throwIfAborted();
      exchange.unsent = false;
      return secret;
    }
    if (ageMs >= session.renewAfterMs) {
      session.renewAfterMs = ageMs + Math.max((session.lastsMs - ageMs) / 8, 250);
      logIn().catch(() => {}); // the old secret stays in use
    }
    return session.secret;
  }

  // A failure counts as that of a request that was never sent.
  async #logIn(endpoint) {
    const loginToken = await readToken(this.#tokenFile);
    try {
      const request = { ...post("/v1/access/login"), loginToken };
      const answer = await this.#attempt(endpoint, request, Math.max(this.#timeoutMs / 3, 1000));
      const { secret, remainingMs: lastsMs } = jsonOf(answer);
      const renewAfterMs = Math.max(lastsMs / 2, 250);
      this.#session = { secret, age: answer.sent, lastsMs, renewAfterMs };
      return secret;
    } catch (error) {
      const { problem, cause } = failureOf(endpoint.url, error);
      const detail = problem.code === "route_not_found"
        ? "The node is too old for a login with a token.\nUse a secret, or upgrade the cluster."
        : `The login failed: ${problem.detail}`;
      throw errorOf({ ...problem, detail, outcome: "not_applied" }, { cause });
    }
  }

  async #refreshSecret() {
    try {
      return (this.#secret = parseSecret(await this.#readSecret()));
    } catch (cause) {
      throw invalid(`The secret can't be read: ${cause}\nCheck the option "secret".`, { cause });
    }
  }

  #learnBase({ headers, sent }) {
    const revision = Number(headers.get("Fence-Revision"));
    this.#base = { revision, storeId: storeIdOf({ headers }), age: sent };
  }

  // Reports whether another attempt would fail in the same way at this endpoint, but may succeed
  // at another one. A node of another cluster doesn't know the secret.
  #isLasting({ code }) {
    if (code === "unauthenticated") return !this.#endpoints.storeId;
    return ENDPOINT_CODES.includes(code);
  }

  #leave(endpoint, error, lookupMs) {
    return this.#endpoints.leave(endpoint, !error.status || this.#isLasting(error), lookupMs);
  }
}

// Reports whether another attempt may succeed, even at the same endpoint.
function isPassing({ temporary, status, outcome }) {
  return temporary || (status >= 500 && outcome === "unknown");
}

// Follows the failed attempts of a request or a watch. In each round, every endpoint is tried once.
class Failover {
  tried = new Map(); // the endpoints of this round, with their errors if those may pass
  rounds = 0;
  report; // of the last node that can't serve at the moment
  fault; // the lasting one that says most
  final; // the error to give up with

  add(endpoint, error, lasting) {
    const weightOf = ({ status }) => Math.sign(status) + Number(status === 401);
    this.tried.set(endpoint, lasting ? undefined : error);
    if (!lasting && error.status) this.report = error;
    if (lasting && weightOf(error) >= weightOf(this.fault ?? error)) this.fault = error;
  }

  // A refused secret is final even if some nodes are down. Each further attempt would be a guess.
  endRound() {
    const passing = [...this.tried.values()].filter(Boolean);
    const refused = this.fault?.status === 401 && !passing.some(({ status }) => status);
    if (passing.length === 0 || refused) this.final ??= this.fault;
    this.tried.clear();
    this.rounds++;
  }

  reset() {
    this.tried.clear();
    this.fault = undefined;
  }
}

// Requests go to one endpoint until it fails, and then to the next. They stay with the first store
// that serves them, until that is replaced. client/DESIGN.md gives the reasons for the rules.
class Endpoints {
  // Each has a url. These fields may be missing:
  // - address: one of several that its name has
  // - unresolved: it has a name that may turn out to have several
  // - confirmed, served: it has answered for the store since its last failure, or at any time
  #all;
  #resolves;
  #missing = new Map(); // were asked in vain since the store last answered, and named this one
  current;
  storeId;

  constructor(urls, resolves) {
    this.#resolves = resolves;
    this.#all = urls.map((url) => ({ url, unresolved: resolves && hasName(url) }));
    [this.current] = this.#all;
  }

  get several() {
    return this.#all.length > 1;
  }

  // Returns the endpoints that are not in `tried`, the best one first.
  untried(tried) {
    const first = Math.max(0, this.#all.indexOf(this.current));
    const inOrder = [...this.#all.slice(first), ...this.#all.slice(0, first)];
    return inOrder.filter((endpoint) => !tried.has(endpoint));
  }

  // Moves on, unless another request has already done so.
  async leave(endpoint, faulty, lookupMs) {
    if (faulty) {
      endpoint.confirmed = false;
      if (!this.#missing.has(endpoint)) this.#missing.set(endpoint, undefined);
    }
    if (this.#resolves && hasName(endpoint.url)) {
      const done = new AbortController();
      this.#addAddresses(endpoint.url).then(() => done.abort());
      await sleep(lookupMs, done.signal);
    }
    if (this.current !== endpoint) return;
    this.current = this.#all[(this.#all.indexOf(endpoint) + 1) % this.#all.length];
  }

  // Reports whether a node that has named a store may serve the client.
  accepts(endpoint, storeId) {
    if (this.storeId && storeId && storeId !== this.storeId) {
      this.#missing.set(endpoint, storeId);
      if (!this.#isReplacedBy(storeId)) return false;
      this.storeId = undefined;
      this.learn(endpoint, storeId);
    }
    if (storeId !== this.storeId) return true;
    for (const [other, named] of this.#missing) if (named) other.served = false;
    this.#missing.clear();
    endpoint.confirmed = endpoint.served = true;
    return true;
  }

  // Notes that a node has served a request.
  learn(endpoint, storeId) {
    if (this.storeId || !storeId) return;
    this.storeId = storeId;
    this.#missing.clear();
    for (const other of this.#all) other.confirmed = other.served = other === endpoint;
  }

  #isReplacedBy(storeId) {
    if (!this.#all.every((endpoint) => this.#missing.has(endpoint))) return false;
    const votes = this.#all.filter((endpoint) => this.#missing.get(endpoint) === storeId);
    return 2 * votes.length > this.#all.length || votes.some(({ served }) => served);
  }

  // fetch would choose the first address that accepts a connection, even if the node there hangs.
  // So after a failure each address becomes an endpoint, that first one last.
  async #addAddresses(url) {
    const named = this.#all.find((endpoint) => endpoint.url === url && !endpoint.address);
    const found = await (named.lookup ??= addressesOf(url).finally(() => delete named.lookup));
    named.unresolved = false;
    if (found.length === 0) return;
    const isAddress = (endpoint) => endpoint.url === url && endpoint.address;
    const wanted = found.length > 1 ? [...found.slice(1), found[0]] : [];
    const kept = this.#all.filter((each) => isAddress(each) && wanted.includes(each.address));
    const added = wanted.filter((address) => !kept.some((each) => each.address === address))
      .map((address) => ({ url, address }));
    this.#all = this.#all.filter((endpoint) => !isAddress(endpoint))
      .flatMap((endpoint) => (endpoint === named ? [named, ...kept, ...added] : endpoint));
    if (!this.#all.includes(this.current)) this.current = named;
  }
}

function hasName(url) {
  return !/^\[|^[\d.]+$/.test(new URL(url).hostname);
}

async function addressesOf(url) {
  const { lookup } = (await import("node:dns")).default;
  const found = await new Promise((resolve) =>
    lookup(new URL(url).hostname, { all: true }, (_, all) => resolve(all ?? [])));
  return [...new Set(found.map(({ address }) => address))].slice(0, MAX_ADDRESSES);
}

// Sends requests with node:http, because fetch can choose neither an address nor certificates.
class DirectHttp {
  #files; // the names of those for TLS, by their option in node:tls
  #contents;
  #read; // a Stopwatch, started when the files were last read
  #agents = {};

  constructor(files) {
    this.#files = present(files);
  }

  // Returns a function like fetch, unless fetch itself will do.
  fetchFor({ url, address }) {
    if (!address && !(this.#files.length > 0 && url.startsWith("https:"))) return undefined;
    return (href, init) => this.#send(new URL(href), address, init);
  }

  async #send(url, address, { method, headers, body, signal }) {
    const secure = url.protocol === "https:";
    const http = await (secure ? import("node:https") : import("node:http"));
    const options = {
      ...(secure && (await this.#certificates())),
      ...(address && { hostname: address, servername: url.hostname }),
      agent: (this.#agents[url.protocol] ??= new http.Agent({ keepAlive: true, timeout: 60_000 })),
      method,
      headers: { ...headers, Host: url.host },
    };
    signal.throwIfAborted();
    const response = await new Promise((resolve, reject) => {
      const request = http.request(url, options, resolve).on("error", reject);
      onAbort(signal, () => request.res?.complete || request.destroy());
      request.end(body === undefined ? undefined : encode(body));
    });
    const chunks = response[Symbol.asyncIterator]();
    const reader = { read: () => chunks.next(), cancel: async () => response.destroy() };
    const { statusCode: status } = response;
    const head = { status, ok: status >= 200 && status < 300 };
    return { ...head, headers: new Headers(response.headers), body: { getReader: () => reader } };
  }

  // The files may be replaced while the program runs. Meanwhile the old contents stay in use.
  async #certificates() {
    if (this.#contents && this.#read.elapsedMs < 1000) return this.#contents;
    this.#read = new Stopwatch();
    try {
      const { readFileSync } = await import("node:fs");
      const contents = Object.fromEntries(
        this.#files.map(([option, file]) => [option, readFileSync(file, "utf8")]));
      (await import("node:tls")).createSecureContext(contents); // does the key fit?
      this.#contents = contents;
    } catch (cause) {
      const detail = `The files for TLS can't be used: ${cause}\nCheck cacert, cert and key.`;
      if (!this.#contents) throw invalid(detail, { cause });
    }
    return this.#contents;
  }
}

// One request and its answer. It does not rely on fetch to obey its signal, because the fetch of
// Node.js 18 can lose the signal in a garbage collection.
class Exchange {
  #controller = new AbortController();
  #unlisten;
  #reader;
  unsent = false; // the request still waits for a login
  signal = this.#controller.signal;

  constructor(callerSignal) {
    this.#unlisten = onAbort(callerSignal, () => this.#controller.abort());
  }

  // Waits for a promise, unless the time runs out or the caller aborts.
  limit(ms, promise) {
    const timer = setTimeout(() => this.#controller.abort(), ms);
    let unlisten;
    return new Promise((resolve, reject) => {
      unlisten = onAbort(this.signal, () => reject(new Error("timed out")));
      promise.then(resolve, reject);
    }).finally(() => {
      clearTimeout(timer);
      unlisten();
    });
  }

  // Takes over the body, and closes it even if the response comes after the end of the exchange.
  adopt(response) {
    this.#reader = response.body?.getReader();
    onAbort(this.signal, () => this.#reader?.cancel().catch(() => {}));
  }

  async *chunks() {
    const reader = this.#reader;
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  }

  async bytes() {
    const chunks = [];
    let size = 0;
    for await (const chunk of this.chunks()) {
      chunks.push([chunk, size]);
      size += chunk.length;
      if (size > MAX_ANSWER) throw new Error("the answer is too long");
    }
    const bytes = new Uint8Array(size);
    for (const [chunk, offset] of chunks) bytes.set(chunk, offset);
    return bytes;
  }

  close() {
    this.#unlisten();
    this.#controller.abort();
  }
}

// After a silent resend, even the first answer can be about a second copy. The store notices that,
// but a node that is unavailable can't, and neither can a proxy.
function mayHaveApplied({ requestId, requestBase }, error) {
  const undecided =
    error.temporary || ["bad_endpoint", "removed_from_cluster"].includes(error.code);
  // A node needs the base to see that the secret has just ended.
  const unchecked = error.status === 401 && proxied.has(error) && requestId && !requestBase;
  return error.outcome === "unknown" || (undecided && mayHideCopy(error)) || Boolean(unchecked);
}

// A proxy may have sent a first copy, which could arrive after a lock or a schema has changed.
function isWorthSealing(error) {
  const { code, outcome } = error;
  return proxied.has(error) && outcome === "not_applied" && !UNSEALED_CODES.includes(code);
}

// The node says so, and for older nodes the headers that only proxies add.
function passedProxy(headers) {
  return ["Fence-Proxied", "Server", "Via"].some((name) => headers.has(name));
}

function mayHideCopy(error) {
  return RESENDS_SILENTLY || proxied.has(error);
}

// Reports whether the store has refused a request, and can't tell whether it has run before. Its
// base may come from before a restore, or from another store.
function hasOutdatedBase(request, { problem }, storeId) {
  const otherStore = request.storeId && request.storeId !== storeId;
  return problem.horizon > (otherStore ? 0 : request.requestBase);
}

// Nodes of older releases name no store.
function storeIdOf({ headers }) {
  return headers.get("Fence-Store") ?? undefined;
}

// Turns the failure of the last attempt into that of the whole request.
function finalError({ requestId, requestBase }, { problem, cause }, inDoubt) {
  const conclusive = CONCLUSIVE_CODES.includes(problem.code) && problem.outcome !== "unknown";
  const outcome = inDoubt && !conclusive ? "unknown" : "not_applied";
  problem = { ...problem, outcome, requestId };
  if (outcome === "unknown") {
    problem.detail &&= problem.detail.replace(/ Nothing was \w+\./, ""); // by the last attempt
    requestBase ??= null; // marks a resend, even if the request has no base
  }
  return errorOf(problem, { requestBase, ...(cause && { cause }) });
}

// A request without an answer is in doubt, unless Node.js says that it never got a connection.
function failureOf(endpoint, cause, unsent = false) {
  if (cause instanceof FencekvError) return cause;
  const reason = cause?.cause ?? cause;
  const why = reason?.code ?? reason?.message;
  if (/^CERT_|^UNABLE_TO_(GET|VERIFY)_|SELF_SIGNED_CERT|^ERR_TLS_CERT_ALTNAME/.test(reason?.code)) {
    const detail = `The certificate of ${endpoint} is not trusted (${why}).\n` +
      "Check the address, and pass the file of your CA as cacert or in FENCEKV_CACERT.";
    return errorOf({ code: "bad_endpoint", title: "Not trusted", detail }, { cause });
  }
  unsent ||= (reason?.errors ?? [reason]).every((error) =>
    ["connect", "getaddrinfo"].includes(error?.syscall));
  const detail = `${endpoint} does not answer (${why}).\nCheck the network, or use another node.`;
  const outcome = unsent ? "not_applied" : "unknown";
  return errorOf({ code: "unreachable", title: "No answer", detail, outcome }, { cause });
}

function replacedError() {
  const detail = "The secret was replaced during the request.\nSend it again.";
  return errorOf({ code: "unreachable", title: "No answer", detail, outcome: "unknown" });
}

// A proxy or another server has answered.
function strangerError(endpoint, { ok, status }) {
  return errorOf({
    code: status >= 500 || status === 408 || status === 429 ? "unreachable" : "bad_endpoint",
    title: "No answer from a node",
    detail: `${endpoint} answers with status ${status}, but not as a fencekv node.\n` +
      "Check the address, whether it needs https://, and any proxy in between.",
    outcome: ok || status >= 500 ? "unknown" : "not_applied",
  });
}

// A proxy may have sent a first copy of the request to the right cluster.
function otherStoreError(endpoint, { ok, status, headers }) {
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
function watchEndError({ code, detail }) {
  const status = { compacted: 410, forbidden: 403 }[code] ?? 503;
  return errorOf({ code, status, title: "The watch has ended", detail });
}

function errorOf(problem, options) {
  if (LOCK_LOST_CODES.includes(problem.code)) return new LockLostError(problem, options);
  if (problem.outcome === "unknown") return new OutcomeUnknownError(problem, options);
  if (problem.code === "lock_held") return new LockHeldError(problem, options);
  return new FencekvError(problem, options);
}

function invalid(detail, options) {
  return new FencekvError({ code: "invalid_request", title: "Invalid request", detail }, options);
}

// A misspelled condition must not turn into a write without one.
function checkNoOptions(unknown) {
  const [name] = Object.keys(unknown);
  if (name) throw invalid(`There is no option "${name}".\nCheck its spelling.`);
}

// The message leaves out the text, which may contain a password.
function parseEndpoint(text) {
  try {
    const { protocol, origin, href } = new URL(text);
    if (/^https?:$/.test(protocol) && href === `${origin}/`) return origin;
  } catch {
    // It is no URL at all.
  }
  throw invalid("An endpoint is not the URL of a node.\nWrite it like https://n1.example:8700.");
}

function parseSecret(text) {
  if (typeof text === "string" && /^[!-~]*$/.test(text.trim())) return text.trim();
  throw invalid("This is not a secret.\nA secret is one word that begins with fkv_.");
}

async function readToken(file) {
  try {
    const token = (await (await import("node:fs/promises")).readFile(file, "utf8")).trim();
    if (/^[!-~]+$/.test(token)) return token;
    throw new Error("it is not one word of visible ASCII");
  } catch (cause) {
    throw invalid(`The login token can't be read: ${cause}\nCheck the file ${file}.`, { cause });
  }
}

export function isConfidential(endpoint) {
  const { protocol, hostname } = new URL(endpoint);
  return protocol === "https:" || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

// Slashes are escaped, too. Otherwise fetch would resolve "a/../b", and address another key.
function pathOf(route, name) {
  if (typeof name !== "string" || /^\.{0,2}$|\p{Surrogate}/u.test(name)) {
    throw invalid(`"${name}" is not a valid key.\nUse a string such as "app/report".`);
  }
  return `/v1/${route}/${encodeURIComponent(name)}`;
}

function txnRequest(transaction) {
  const ops = transaction.ops.map(({ value, ...op }) =>
    value instanceof Uint8Array ? { ...op, valueBase64: btoa(latin1(value)) } : { ...op, value });
  return post("/v1/txn", { ...transaction, ops });
}

function post(path, fields) {
  const headers = fields && { "Content-Type": "application/json" };
  return { method: "POST", path, headers, body: JSON.stringify(fields, checkField) };
}

// JSON turns NaN into null, and a node takes null for a field that was left out. So a broken
// condition would become no condition.
function checkField(name, value) {
  if (/^if[A-Z]/.test(name) && JSON.stringify(value) === "null") {
    throw invalid(`${name} is ${value}.\nGive it a valid value, or leave it out.`);
  }
  return value;
}

// fetch would refuse a bad header, too, but that would look like a lost connection.
function headersOf({ headers, requestId, requestBase, storeId }, secret) {
  const fields = present({
    ...headers,
    "Request-Id": requestId,
    "Request-Base": requestBase,
    "Fence-Store": storeId,
    Authorization: secret && `Bearer ${secret}`,
  });
  const [bad] = fields.find(([, value]) => /[^ -~\x80-\xff]/.test(value)) ?? [];
  if (bad) throw invalid(`${bad} can't be sent.\nUse one line of plain text.`);
  return Object.fromEntries(fields);
}

function present(fields) {
  const absent = [undefined, null, false, ""];
  return Object.entries(fields).filter(([, value]) => !absent.includes(value));
}

export function bytesOf({ value, valueBase64 }) {
  if (valueBase64 !== undefined) return Uint8Array.from(atob(valueBase64), (c) => c.charCodeAt(0));
  return value === undefined ? undefined : encode(value);
}

// Bytes are copied, so that a resend is the same request even if the caller reuses them.
function encode(value) {
  if (typeof value === "string") return new TextEncoder().encode(value);
  if (value instanceof Uint8Array) return new Uint8Array(value);
  throw invalid("A value must be a string or a Uint8Array.\nUse JSON.stringify for other data.");
}

function latin1(bytes) {
  return Array.from(bytes, (byte) => String.fromCharCode(byte)).join("");
}

function jsonOf({ bytes }) {
  return JSON.parse(new TextDecoder().decode(bytes));
}

function textOf(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

async function* linesOf(chunks) {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    if (rest.length > MAX_ANSWER) throw new Error("an event is too long");
    yield* lines.filter(Boolean);
  }
}

// Node.js 18 has no global crypto, and pages without TLS have no crypto.randomUUID.
async function randomId() {
  const crypto = globalThis.crypto ?? (await import("node:crypto")).webcrypto;
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

async function defaultHolder() {
  return process?.pid ? `${(await import("node:os")).hostname()}:${process.pid}` : "a web page";
}

// Calls `listener` when `signal` aborts, or now if it has. Returns a function that stops listening.
function onAbort(signal, listener) {
  if (signal?.aborted) listener();
  else signal?.addEventListener("abort", listener);
  return () => signal?.removeEventListener("abort", listener);
}

function until(time) {
  return Math.max(0, time - performance.now());
}

function backoff(failures, maxMs) {
  return Math.min(100 * 1.6 ** failures, maxMs) * (0.5 + Math.random());
}

// Ends early if `signal` aborts.
async function sleep(ms, signal) {
  let timer, unlisten;
  await new Promise((resolve) => {
    timer = setTimeout(resolve, ms);
    unlisten = onAbort(signal, resolve);
  });
  clearTimeout(timer);
  unlisten();
}
