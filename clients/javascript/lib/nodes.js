// Sends and resends requests with a credential, and works out what became of them.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { Census } from "./census.js";
import { DirectHttp } from "./direct.js";
import { briefId, isPresent, jsonOf, pathOf, post, present } from "./encoding.js";
import { randomId, storeIdOf } from "./encoding.js";
import { Endpoints, hasName } from "./endpoints.js";
import { checkNoOptions, errorOf, failureOf, hintsOf, invalid } from "./errors.js";
import { otherStoreError, problemError, replacedError, strangerError } from "./errors.js";
import { watchEndError } from "./errors.js";
import { lacksFile } from "./files.js";
import { hedge, waitsOut } from "./hedge.js";
import { Exchange, linesOf } from "./http.js";
import { Login } from "./login.js";
import { Lookups } from "./lookups.js";
import { Pacer, signOf } from "./pacer.js";
import { decide, ENDPOINT_CODES, finalError, FIRST_ATTEMPT, isPassing } from "./retries.js";
import { mayHaveApplied } from "./retries.js";
import { OWN_VIA, RESENDS_SILENTLY } from "./runtime.js";
import { Deadline, pauseSince, sleep, Stopwatch, until } from "./time.js";
import { TRAFFIC } from "./traffic.js";
import { fetchUncached } from "./uncached.js";

const MAX_BRIEF_TIMEOUT_MS = 10_000; // later attempts would find no record
const MAX_BASE_AGE_MS = 5000; // the store keeps its records of requests for at least 15 s
const MAX_SILENCE_MS = 25_000; // of a watch. Then the node may have stopped
const MAX_PART_MS = 7000; // of a wait. After a frozen leader, the place is kept for 10 s
const MIN_CONTACT_MS = 250; // the least time that an endpoint gets to show that it works

// Nodes forward requests to the leader, so the secret never goes to an address that the caller has
// not listed.
export class Nodes {
  #endpoints;
  #census;
  #fetch;
  #direct; // replaces fetch in Node.js
  #timeoutMs;
  #retryReads;
  #readSecret;
  #secret; // the latest result of readSecret
  #login; // if the client has a token instead of a secret
  #base; // a revision that a store has reached, the store's ID, and a Stopwatch for its age
  storeId; // of the store that the last revision came from
  urls; // of the listed endpoints
  pacer;

  constructor(endpoints, options) {
    const { secret, loginTokenFile, allowPlaintext, timeoutMs = 10_000, ...others } = options;
    const { retryReads = true, fetch, cacert, cert, key, loginToken, ...unknown } = others;
    checkNoOptions(unknown);
    if (endpoints.length === 0) throw invalid("There is no endpoint.\nList the URLs of the nodes.");
    if (!(timeoutMs > 0 && timeoutMs < 2 ** 31)) {
      throw invalid(`timeoutMs is ${timeoutMs}.\nUse a number from 1 to ${2 ** 31 - 1}.`);
    }
    if (!cert !== !key) throw invalid("cert and key go together.\nGive both, or neither.");
    const urls = [...new Set(endpoints.map(parseEndpoint))];
    this.urls = urls;
    const lookups = fetch || RESENDS_SILENTLY ? undefined : new Lookups(urls.filter(hasName));
    this.#endpoints = new Endpoints(urls, lookups);
    this.pacer = new Pacer(this.#endpoints);
    this.#census = new Census(this.#endpoints, this.#identify.bind(this));
    this.#direct = new DirectHttp({ ca: cacert, cert, key }, lookups);
    if (secret && loginTokenFile) {
      throw invalid("There are two credentials.\nPass secret or loginTokenFile.");
    }
    if (loginToken && (typeof loginToken !== "function" || secret || loginTokenFile)) {
      throw invalid("loginToken can't be used.\nPass a function, and no other credential.");
    }
    const tokenSource = loginToken || loginTokenFile;
    if (tokenSource) this.#login = new Login(tokenSource, timeoutMs, this.#attempt.bind(this));
    if ((secret || tokenSource) && !allowPlaintext && !urls.every(isConfidential)) {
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
    const traffic = request.query?.[TRAFFIC];
    return this.send({ method: "GET", storeId, traffic, ...request, ...once, reads: true });
  }

  // Gives all attempts the same ID and base, so that the write takes effect at most once.
  async write(request) {
    const deadline = new Deadline(until(request.waitEnd ?? 0) + this.#timeoutMs);
    // An ID from the caller may have been sent before, so only the caller knows its base.
    if (request.requestId !== undefined) {
      if (!request.requestId) throw invalid("requestId is empty.\nLeave it out to get a new one.");
      return this.send({ ...request, deadline, inDoubt: request.requestBase !== undefined });
    }
    const { signal, traffic } = request;
    const readBase = async () =>
      baseOf(await this.read({ path: "/v1/access/whoami", deadline, signal, traffic }));
    // A browser can't begin again with a new base, so it needs a fresher one.
    if (!(this.#base?.age.elapsedMs <= (RESENDS_SILENTLY ? 1000 : MAX_BASE_AGE_MS))) {
      this.#base = await readBase();
    }
    if (request.path.startsWith("/v1/acquire/")) {
      await this.#census.chooseCluster(deadline);
      if (this.#base.storeId !== this.#endpoints.storeId) this.#base = await readBase();
    }
    const { revision: requestBase, storeId } = this.#base;
    const slow = request.waitEnd || request.path.startsWith("/v1/rollback/");
    const brief = this.#timeoutMs <= MAX_BRIEF_TIMEOUT_MS && !slow;
    const requestId = brief ? briefId() : randomId();
    return this.send({ ...request, requestId, requestBase, storeId, newId: true, deadline });
  }

  // Makes attempts until one succeeds, one is refused, or the time is up. A request may have:
  // - waitEnd: until then the node may wait for a lock before it answers
  // - inDoubt: an earlier one with its ID may have taken effect, or still may
  // - newId: nobody else knows its ID
  // - reads: it changes nothing, so its outcome is never in doubt
  // - lists: parameters that are repeated for each of their values
  // - lane: whose connections it uses, see files.js
  // - traffic: its kind, see traffic.js
  async send(request) {
    const { signal, waitEnd = 0, once } = request;
    const { deadline = new Deadline(this.#timeoutMs) } = request;
    request = { ...request, deadline, lane: waitEnd ? "wait" : request.lane };
    const { attemptMs = Math.max(this.#timeoutMs / 3, 1000) } = request;
    const leastMs = Math.min(attemptMs, this.#timeoutMs) / 3; // that an attempt needs
    let state = { ...FIRST_ATTEMPT, inDoubt: request.inDoubt ?? false };
    while (!signal?.aborted) {
      const [endpoint = this.#endpoints.current, spare] = this.#endpoints.untried(state.tried);
      let next;
      try {
        await this.pacer.admit(endpoint, request, deadline - leastMs);
        if (!once) await this.#probe(endpoint, spare, request, attemptMs, deadline);
        const waitMs = until(waitEnd);
        const limitMs = waitMs ? Math.min(attemptMs + waitMs, MAX_PART_MS) : attemptMs;
        const answer = await this.#attempt(endpoint, request, Math.min(limitMs, until(deadline)));
        if (!waitEnd || answer.headers.get("Fence-Outcome") !== "unknown") return answer;
        state = { ...FIRST_ATTEMPT, inDoubt: state.inDoubt, queued: true };
        continue;
      } catch (/** @type {any} */ error) {
        const lookupMs = Math.min(attemptMs, until(deadline)) / 4;
        next = await this.#afterFailure(state, request, endpoint, error, lookupMs);
      }
      const { step, error, pauseMs } = next;
      state = next.state;
      if (step === "restart") {
        if (until(deadline) <= 0) throw errorOf({ ...error.problem, outcome: "not_applied" });
        const { horizon, revision = 0 } = error.problem;
        const base = { requestBase: Math.max(horizon, revision), storeId: this.storeId };
        request = { ...request, ...base, requestId: randomId() };
        continue;
      }
      if (signal?.aborted) break;
      if (step === "seal") throw finalError(request, error, !(await this.#seal(request, deadline)));
      if (step === "fail" || once) throw finalError(request, error, state.inDoubt);
      // An attempt without time for an answer would only put the outcome in doubt. So the last
      // pause is shortened, unless the node has asked for it.
      const spareMs = until(deadline) - leastMs;
      if (spareMs <= Math.min(pauseMs, hintsOf(error).retryAfterMs)) {
        throw finalError(request, state.report ?? state.fault ?? error, state.inDoubt);
      }
      const wakeAt = performance.now() + Math.min(pauseMs, spareMs);
      await sleep(until(wakeAt), signal);
      deadline.postpone(pauseSince(wakeAt));
      if (lacksFile(error) && until(waitEnd) > 0) {
        await this.#direct.waiters.rest(until(waitEnd), signal);
        deadline.postpone(pauseSince(waitEnd));
      }
    }
    if (!state.inDoubt && !state.queued) throw signal.reason;
    const detail = "The request was aborted after it was sent.\nResend or seal it.";
    const error = errorOf({ code: "aborted", title: "Aborted", detail }, { cause: signal.reason });
    throw finalError(request, error, true);
  }

  // Sends a request that keeps something alive, see hedge. One that is harmless may even reach
  // another cluster. Its copies may linger until the signal `owner` aborts.
  hedge(request, options) {
    const { traffic, pace, isFinal, harmless, owner } = options;
    const { signal } = request;
    const attemptMs = Math.max(this.#timeoutMs / 3, pace.attemptMs);
    const lane = traffic.patient ? "call" : "renewal";
    const attempt = async (endpoint, ticket) => {
      const copy = { ...request, ticket, traffic, lane, owner };
      try {
        if (!harmless) await this.#probe(endpoint, undefined, copy, attemptMs, Infinity);
        return await this.#attempt(endpoint, copy, attemptMs);
      } catch (/** @type {any} */ error) {
        if (signal.aborted || ticket.retired) throw error;
        if (waitsOut(this.#endpoints, endpoint, error, options.stay)) throw error;
        const lasting = this.#isLasting(error);
        if ((lasting || !isFinal(error)) && !isLocal(error)) {
          await this.#endpoints.leave(endpoint, !error.status || lasting, pace.ttlMs / 24);
        }
        throw error;
      }
    };
    return hedge(this.#endpoints, this.pacer, attempt, { ...options, signal });
  }

  // Blocks an exiting program until one of some harmless requests has succeeded. fetch can't.
  sendAtExit(requests) {
    if (this.#fetch) return;
    const secret = this.#login?.latestSecret ?? this.#secret;
    const complete = requests.map((each) => ({ ...each, headers: headersOf(each, secret) }));
    this.#direct.sendAtExit(this.#endpoints.untried(new Map()), complete);
  }

  // Leaves the endpoint unless the store has decided, and returns the decision on what follows.
  async #afterFailure(state, request, endpoint, error, lookupMs) {
    const { signal } = request;
    const [passing, lasting] = [!signal?.aborted && isPassing(error), this.#isLasting(error)];
    if (!signal?.aborted && (passing || lasting) && !isLocal(error)) {
      await this.#endpoints.leave(endpoint, !error.status || lasting, lookupMs);
    }
    const endsRound = this.#endpoints.untried(state.tried).every((other) => other === endpoint);
    const attempt = { endpoint, error, passing, lasting, endsRound, storeId: this.storeId };
    return decide(state, request, attempt, 0.5 + Math.random());
  }

  // Seals a refused request, and reports whether no copy of it took effect.
  async #seal({ path, scope, requestId: id, requestBase, storeId, signal, waitEnd }, deadline) {
    try {
      const key = path.split("/").slice(3).join("/");
      const seal = post(pathOf("seal", scope ?? decodeURIComponent(key)));
      const request = { ...seal, query: { id }, requestBase, storeId, signal, deadline };
      return ["sealed", "refused"].includes(jsonOf(await this.send(request)).state);
    } catch (/** @type {any} */ error) {
      // The store never forgets a request that waits or holds a lock.
      return Boolean(waitEnd) && error?.code === "request_expired";
    }
  }

  // Yields arrays with the events of one connection, and throws the reason for its end. If no other
  // connection can succeed, it sets watch.final. The first node that names its store sets
  // watch.storeId, and other stores then refuse the watch.
  async *events(query, watch, signal) {
    const { storeId, traffic, state = FIRST_ATTEMPT } = watch;
    const [endpoint = this.#endpoints.current] = this.#endpoints.untried(state.tried);
    const headers = { Accept: "application/x-ndjson" };
    const request = { method: "GET", path: "/v1/watch", query, headers, storeId, signal };
    const exchange = new Exchange(signal);
    let tracked;
    try {
      await this.pacer.admit(endpoint, { traffic, signal }, Infinity);
      tracked = this.pacer.track(endpoint, { traffic, signal, lane: "wait" }, exchange);
      const response = this.#open(endpoint, { ...request, lane: "wait" }, exchange);
      const attemptMs = Math.max(this.#timeoutMs / 3, 1000);
      const named = storeIdOf(await exchange.limit(attemptMs, response));
      tracked.succeeded();
      watch.storeId ||= named;
      const lines = linesOf(exchange.chunks());
      for (;;) {
        const { value, done } = await exchange.limit(MAX_SILENCE_MS, lines.next());
        if (done) throw new Error("the connection was closed");
        const events = [];
        try {
          for (const line of value) {
            const event = JSON.parse(line);
            if (event.type === "end") throw watchEndError(event);
            watch.state = undefined;
            // Other types come from a newer release, so their fields may mean anything.
            if (event.type === "change" || event.type === "bookmark") events.push(event);
          }
        } finally {
          if (events.length > 0) yield events; // also those before the end, or a damaged line
        }
      }
    } catch (cause) {
      const error = finalError(request, failureOf(endpoint.url, cause), false);
      tracked?.failed(error);
      const before = watch.state ?? FIRST_ATTEMPT;
      const next = await this.#afterFailure(before, request, endpoint, error, this.#timeoutMs / 3);
      watch.state = next.state;
      if (next.step === "fail") watch.final = next.error;
      watch.skipped = !tracked;
      throw error;
    } finally {
      exchange.close();
    }
  }

  // Makes sure that an endpoint works, if the request could suffer from finding that out. A write
  // must not go to another cluster, nor be put in doubt by a server that is no node. And an
  // endpoint that hangs must leave time for the next one.
  async #probe(endpoint, spare, request, attemptMs, deadline) {
    const { method, signal, lane, traffic, owner, ticket } = request;
    if (endpoint.confirmed || !(this.#endpoints.several || endpoint.unresolved)) return;
    const shareMs = Math.max(until(deadline) / 2, MIN_CONTACT_MS);
    const hurried = (spare || endpoint.unresolved) && shareMs < attemptMs;
    if (!hurried && (method === "GET" || !this.#endpoints.storeId)) return;
    const limitMs = Math.min(hurried ? shareMs : attemptMs, until(deadline));
    try {
      const probe = { method: "GET", path: "/v1/status", signal, lane, deadline: request.deadline };
      await this.#attempt(endpoint, { ...probe, traffic, owner, ticket }, limitMs);
    } catch (/** @type {any} */ error) {
      if (error.status && !this.#isLasting(error)) return; // a node of the store has answered
      throw errorOf({ ...error.problem, outcome: "not_applied" }, { cause: error.cause });
    }
  }

  // Sends no secret, because everybody gets the status.
  async #identify(endpoint, limitMs, signal) {
    const exchange = new Exchange(signal);
    const ask = async () => {
      const send = this.#senderFor(endpoint, "call", exchange);
      const url = new URL(`${endpoint.url}/v1/status`);
      const response = await send(url, { method: "GET", headers: {} });
      exchange.adopt(response);
      await exchange.bytes();
      return response.ok ? response.headers : undefined;
    };
    return exchange.limit(limitMs, ask()).catch(() => undefined).finally(() => exchange.close());
  }

  // Returns the whole response. Unless the method is GET, its field json has the parsed body.
  async #attempt(endpoint, request, limitMs) {
    const sent = new Stopwatch();
    const wait = new Exchange(request.signal);
    const exchange = request.owner ? new Exchange(request.owner) : wait;
    const tracked = this.pacer.track(endpoint, request, exchange);
    const answer = this.#open(endpoint, request, exchange).then(async (response) =>
      ({ sent, headers: response.headers, bytes: await exchange.bytes() }));
    try {
      const whole = await wait.limit(limitMs, answer, request.deadline);
      if (request.method !== "GET") whole.json = jsonOf(whole); // a proxy may have cut it short
      tracked.succeeded();
      return whole;
    } catch (cause) {
      const error = failureOf(endpoint.url, cause, exchange.unsent);
      tracked.failed(error);
      throw error;
    } finally {
      tracked.end(wait.ended && answer);
      wait.close();
    }
  }

  // Returns a node's successful response. Its body is left for `exchange` to read.
  async #open(endpoint, request, exchange, mayRefresh = !request.loginToken) {
    const { method, path, query = {}, body, lane = "call" } = request;
    const secret = request.loginToken ?? (this.#login
      ? await this.#login.secret(endpoint, exchange)
      : this.#secret ?? (await this.#refreshSecret()));
    const url = new URL(endpoint.url + path);
    const parameters = present(query);
    if (parameters.length > 0 || url.search) url.search = String(new URLSearchParams(parameters));
    for (const [name, values] of Object.entries(request.lists ?? {})) {
      for (const value of values) url.searchParams.append(name, value);
    }
    const send = this.#senderFor(endpoint, lane, exchange);
    const sent = new Stopwatch();
    exchange.reached = true;
    const response = await send(url, {
      method,
      headers: headersOf(request, secret),
      body: typeof body === "function" ? body() : body,
    });
    exchange.adopt(response);
    if (!response.headers.has("Fencekv-Node")) throw strangerError(endpoint.url, response);
    exchange.onNodeResponse(signOf(path, response.status));
    if (!this.#endpoints.accepts(endpoint, storeIdOf(response))) {
      throw otherStoreError(endpoint.url, response);
    }
    if (response.ok || [409, 412, 423].includes(response.status)) {
      this.#endpoints.learn(endpoint, storeIdOf(response));
    }
    if (response.headers.has("Fence-Revision")) this.#learnRevision(method, response, sent);
    const isUnchanged = response.status === 304 && request.headers?.["If-None-Match"];
    if (response.ok || isUnchanged) return response;
    const problem = jsonOf({ bytes: await exchange.bytes() });
    if (!problem.code || !problem.outcome) throw strangerError(endpoint.url, response);
    const error = problemError(problem, response.headers);
    if (response.status !== 401 || !mayRefresh) throw error;
    if (this.#login) {
      this.#login.forget(secret);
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

  /** @returns {(url: URL, init: object) => Promise<any>} */
  #senderFor(endpoint, lane, exchange) {
    const direct = !this.#fetch && this.#direct.fetchFor(endpoint, lane, exchange);
    if (direct) return direct;
    const send = this.#fetch ?? fetch;
    return (url, init) =>
      fetchUncached(send, url.href, { ...init, signal: exchange.signal, redirect: "manual" });
  }

  async #refreshSecret() {
    try {
      return (this.#secret = parseSecret(await this.#readSecret()));
    } catch (cause) {
      throw invalid(`The secret can't be read: ${cause}\nCheck the option "secret".`, { cause });
    }
  }

  // The revision of a read may be stale, and that of a replay is old.
  #learnRevision(method, { headers }, sent) {
    const base = baseOf({ headers, sent });
    if (method !== "GET" && headers.get("Idempotency-Replayed") !== "true") this.#base = base;
    this.storeId = base.storeId ?? this.storeId;
  }

  // Reports whether another attempt would fail in the same way at this endpoint, but may succeed
  // at another one. A node of another cluster doesn't know the secret.
  #isLasting({ code }) {
    if (code === "unauthenticated") return !this.#endpoints.storeId;
    return ENDPOINT_CODES.includes(code);
  }
}

// Reports whether a failure says nothing about the node.
function isLocal(error) {
  return lacksFile(error) || error.code === "no_token";
}

function baseOf({ headers, sent }) {
  const revision = Number(headers.get("Fence-Revision"));
  return { revision, storeId: storeIdOf({ headers }), age: sent };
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

export function isConfidential(endpoint) {
  const { protocol, hostname } = new URL(endpoint);
  return protocol === "https:" || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

// Every call runs this, so it is a plain loop. present() would allocate an array for each header.
function headersOf({ headers, requestId, requestBase, storeId }, secret) {
  const all = {
    ...headers,
    // Without quotes, a node ignores an ID that looks like a tracer's.
    "Request-Id": /^(\||00-)/.test(requestId ?? "") ? JSON.stringify(requestId) : requestId,
    "Request-Base": requestBase,
    "Fence-Store": storeId,
    Via: OWN_VIA,
    Authorization: secret && `Bearer ${secret}`,
  };
  const fields = {};
  for (const name of Object.keys(all)) {
    const value = all[name];
    if (!isPresent(value)) continue;
    // fetch would refuse a bad header, too, but that would look like a lost connection.
    if (/[^ -~\x80-\xff]/.test(value)) {
      throw invalid(`${name} can't be sent.\nUse one line of plain text.`);
    }
    fields[name] = value;
  }
  return fields;
}
