// A fencekv client for browsers and other runtimes that have fetch.
//
//   const client = new Client("https://kv.example:8700", { secret });
//   const lease = await client.acquire("app/report", { holder: "me", ttlMs: 30000 });
//   await client.put("app/report", "all good", { token: lease.token });
//   await client.release(lease);
//
// Methods return the JSON answers of the HTTP API, and throw a FencekvError. All take the option
// `signal`. The other options of a read are its query parameters. Writes take `requestId`, and
// where the API has them `token`, `ifRevision` and `reason`.

const RESEND_DELAYS_MS = [100, 400, 1000, 2000];
const WATCH_SILENCE_MS = 25000; // a healthy watch sends a bookmark every ten seconds

/**
 * A request that failed.
 * - `code` is a code of the API, or "unreachable" if no node answered.
 * - `outcome` is "not_applied", or "unknown" if a write may have taken effect.
 * - `problem` is the whole answer, with the evidence.
 */
export class FencekvError extends Error {
  constructor(problem, options) {
    super(problem.detail || problem.title, options);
    this.name = new.target.name;
    this.code = problem.code;
    this.status = problem.status ?? 0;
    this.outcome = problem.outcome ?? "not_applied";
    this.requestId = problem.requestId;
    this.problem = problem;
  }

  /** Whether the same request may succeed later. */
  get temporary() {
    return this.code === "unreachable" || [429, 503, 504].includes(this.status);
  }
}

/** The caller has lost its lock, and must stop its work. Check `outcome` for this write. */
export class LockLostError extends FencekvError {}

/** A write may have taken effect, or still may. Pass `requestId` to `seal` to find out. */
export class OutcomeUnknownError extends FencekvError {}

export class Client {
  #endpoint;
  #secret;
  #timeoutMs;
  #revision; // the newest that the store is known to have reached
  #revisionAt = -Infinity;

  /** `timeoutMs` limits each attempt of a request. */
  constructor(endpoint, { secret = "", timeoutMs = 10000 } = {}) {
    if (secret && !isConfidential(endpoint)) {
      throw invalid("A secret must not cross the network unencrypted. Use an https:// address.");
    }
    if (!/^[!-~]*$/.test(secret)) {
      throw invalid("This is not a secret. A secret is one word that begins with fkv_.");
    }
    this.#endpoint = endpoint.replace(/\/$/, "");
    this.#secret = secret;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns {bytes, text, contentType, revision, version}. `text` is null unless it is UTF-8. */
  async get(key, { signal, ...query } = {}) {
    const { headers, bytes } = await this.#send("GET", pathOf("kv", key), { query, signal });
    return {
      bytes,
      text: textOf(bytes),
      contentType: headers.get("Content-Type") ?? "",
      revision: Number(headers.get("ETag")?.match(/\d+/)),
      version: Number(headers.get("Fence-Version")),
    };
  }

  /** Describes a key and its earlier versions. */
  async meta(key, options) {
    return this.read(pathOf("kv", key), { ...options, meta: true });
  }

  /** Returns one page of keys. */
  async list(options) {
    return this.read("/v1/kv", options);
  }

  /** Stores a string or a Uint8Array. It also takes `contentType`. */
  async put(key, value, options) {
    const body = typeof value === "string" ? new TextEncoder().encode(value) : value;
    return this.#write("PUT", pathOf("kv", key), { ...options, body });
  }

  async delete(key, options) {
    return this.#write("DELETE", pathOf("kv", key), { ...options });
  }

  /** Applies {resource, tokens, ops}, all or nothing. */
  async txn(transaction, options) {
    return this.#write("POST", "/v1/txn", { ...options, ...jsonBody(transaction) });
  }

  /** Reports whether a write to the key needs a token. */
  async fenced(key, options) {
    return (await this.read(pathOf("fenced", key), options)).fenced;
  }

  /** Takes a lock with {holder, ttlMs, waitMs, fence}. The caller must renew the lease. */
  async acquire(resource, { signal, requestId, ...fields }) {
    const request = { signal, requestId, waitMs: fields.waitMs, ...jsonBody(fields) };
    return this.#write("POST", pathOf("acquire", resource), request);
  }

  async renew({ resource, leaseId }, { ttlMs, ...options } = {}) {
    const request = { ...options, ...jsonBody({ leaseId, ttlMs }) };
    return this.#write("POST", pathOf("renew", resource), request);
  }

  async release({ resource, leaseId }, options) {
    const request = { ...options, ...jsonBody({ leaseId }) };
    return this.#write("POST", pathOf("release", resource), request);
  }

  /** Frees somebody's lock. With `token`, only if nobody has taken the lock since. */
  async revoke(resource, { token, ...options } = {}) {
    return this.#write("POST", pathOf("revoke", resource), { ...options, query: { token } });
  }

  /** Describes one lock. */
  async getLock(resource, options) {
    return this.read(pathOf("locks", resource), options);
  }

  /** Returns one page of locks. */
  async listLocks(options) {
    return this.read("/v1/locks", options);
  }

  /** Returns one page of decisions, newest first. */
  async decisions(options) {
    return this.read("/v1/decisions", options);
  }

  /** Returns one page of the locks, writes and refusals of a resource, oldest first. */
  async timeline(resource, options) {
    return this.read(pathOf("timeline", resource), options);
  }

  /** Says what became of a request, if the store remembers it. */
  async request(scope, id, options) {
    return this.read(pathOf("requests", scope), { ...options, id });
  }

  /** Says what became of a request, or prevents it. `requestBase` is in the write's error. */
  async seal(scope, id, { signal, requestBase } = {}) {
    const request = { query: { id }, headers: { "Request-Base": requestBase }, signal };
    return jsonOf(await this.#send("POST", pathOf("seal", scope), request));
  }

  async whoami(options) {
    return this.read("/v1/access/whoami", options);
  }

  async status(options) {
    return this.read("/v1/status", options);
  }

  async cluster(options) {
    return this.read("/v1/cluster", options);
  }

  /** Returns the node's metrics in the text format of Prometheus. */
  async metrics({ signal } = {}) {
    return textOf((await this.#send("GET", "/metrics", { signal })).bytes);
  }

  /** Reads any route that answers with JSON. */
  async read(path, { signal, ...query } = {}) {
    return jsonOf(await this.#send("GET", path, { query, signal }));
  }

  /**
   * Yields the "change" and "bookmark" events under a prefix until `signal` aborts. It reconnects
   * without missing or repeating a change. It throws if that can't help, as for "compacted".
   */
  async *watch({ prefix, after, signal } = {}) {
    while (!signal?.aborted) {
      try {
        for await (const event of this.#events({ prefix, after }, signal)) {
          if (event.type === "end") {
            if (["slow_reader", "not_ready", "no_leader"].includes(event.code)) break;
            throw errorOf({ detail: `The watch ended with ${event.code}.`, ...event });
          }
          after = event.revision;
          yield event;
        }
      } catch (error) {
        if (!error.temporary) throw error;
      }
      await backOff(1000, signal);
    }
  }

  // Yields the events of one connection.
  async *#events(query, signal) {
    const connection = new AbortController();
    const unlessSilent = (promise) => {
      const timer = setTimeout(() => connection.abort(), WATCH_SILENCE_MS);
      return promise.finally(() => clearTimeout(timer));
    };
    try {
      const headers = { Accept: "application/x-ndjson" };
      const request = { query, headers, signal: either(connection.signal, signal) };
      const response = await unlessSilent(this.#open("GET", "/v1/watch", request));
      const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
      let rest = "";
      for (;;) {
        const { value, done } = await unlessSilent(reader.read());
        if (done) return;
        const lines = (rest + value).split("\n");
        rest = lines.pop();
        yield* lines.filter(Boolean).map((line) => JSON.parse(line));
      }
    } catch (error) {
      throw this.#failure("GET", error);
    } finally {
      connection.abort();
    }
  }

  // Sends a write, and resends it under the same ID, so that it takes effect at most once.
  async #write(method, path, options) {
    const { signal, ifRevision, reason, requestId = newRequestId() } = options;
    // An ID from the caller may have been sent before, so only the caller knows its base.
    const requestBase = options.requestId ? options.requestBase : await this.#base(signal);
    const headers = {
      "Idempotency-Key": requestId,
      "Request-Base": requestBase,
      "Fence-Token": options.token,
      "If-Match": ifRevision === undefined ? undefined : `"${ifRevision}"`,
      "Change-Reason": reason && String.fromCharCode(...new TextEncoder().encode(reason)),
      "Content-Type": options.contentType,
    };
    // Once an attempt is in doubt, a later failure does not prove that it had no effect.
    let outcome = "not_applied";
    signal?.throwIfAborted();
    for (let attempt = 0; ; attempt++) {
      try {
        return jsonOf(await this.#send(method, path, { ...options, headers }));
      } catch (cause) {
        const error = this.#failure(method, cause);
        if (error.outcome === "unknown") outcome = "unknown";
        if (!error.temporary || signal?.aborted || attempt === RESEND_DELAYS_MS.length) {
          if (mayHideEarlierCopy(error)) outcome = "unknown";
          const final = errorOf({ ...error.problem, outcome, requestId }, { cause });
          throw Object.assign(final, { requestBase });
        }
      }
      await backOff(RESEND_DELAYS_MS[attempt], signal);
    }
  }

  // Returns a recent revision. With an old one, the store would take a new request for expired.
  async #base(signal) {
    if (Math.abs(Date.now() - this.#revisionAt) > 1000) await this.whoami({ signal });
    return this.#revision;
  }

  // Makes one attempt, and reads the whole answer.
  async #send(method, path, { signal, waitMs = 0, ...request }) {
    try {
      request.signal = either(AbortSignal.timeout(this.#timeoutMs + waitMs), signal);
      const response = await this.#open(method, path, request);
      return { headers: response.headers, bytes: new Uint8Array(await response.arrayBuffer()) };
    } catch (error) {
      if (method === "GET") signal?.throwIfAborted();
      throw this.#failure(method, error);
    }
  }

  async #open(method, path, { query = {}, headers = {}, body, signal }) {
    const url = new URL(this.#endpoint + path);
    url.search = new URLSearchParams(present(query));
    const fields = present({ ...headers, Authorization: this.#secret && `Bearer ${this.#secret}` });
    for (const [name, value] of fields) {
      if (/[^ -~\x80-\xff]/.test(value)) throw invalid(`${name} must be one line of plain text.`);
    }
    const response = await fetch(url, { method, headers: fields, body, signal, redirect: "error" });
    if (!response.ok) {
      const problem = await response.json();
      // An error page of a proxy says nothing about the outcome.
      if (!problem.code || !problem.outcome) throw new Error(`HTTP status ${response.status}`);
      throw errorOf(problem);
    }
    const revision = response.headers.get("Fence-Revision");
    if (revision !== null && method === "GET" && query.consistency !== "stale") {
      this.#revision = Math.max(Number(revision), this.#revision ?? 0);
      this.#revisionAt = Date.now();
    }
    return response;
  }

  // fetch does not say whether a request was sent, so every write without an answer is in doubt.
  #failure(method, cause) {
    if (cause instanceof FencekvError) return cause;
    const problem = {
      code: "unreachable",
      title: "No answer",
      detail: `${this.#endpoint} does not answer. Check the network, or use another node.`,
      outcome: method === "GET" ? "not_applied" : "unknown",
    };
    return errorOf(problem, { cause });
  }
}

/** Reports whether requests to an address are encrypted or stay on this machine. */
export function isConfidential(endpoint) {
  const { protocol, hostname } = new URL(endpoint);
  return protocol === "https:" || /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
}

/** Returns a random ID. Unlike crypto.randomUUID, it works on pages without TLS. */
export function newRequestId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

// Browsers resend a request when its connection breaks, without telling the page. So even the first
// answer can be about a second copy. The store notices that, but a node that is unavailable can't.
function mayHideEarlierCopy({ temporary, problem }) {
  return temporary || Boolean(problem.applied || problem.horizon);
}

function errorOf(problem, options) {
  if (["stale_owner", "token_retired", "not_holder"].includes(problem.code)) {
    return new LockLostError(problem, options);
  }
  if (problem.outcome === "unknown") return new OutcomeUnknownError(problem, options);
  return new FencekvError(problem, options);
}

function invalid(detail) {
  return new FencekvError({ code: "invalid_request", title: "Invalid request", detail });
}

// Slashes are escaped, too. Otherwise fetch would resolve "a/../b", and address another key.
function pathOf(route, name) {
  if (!name || name === "." || name === "..") throw invalid(`"${name}" is not a valid key.`);
  return `/v1/${route}/${encodeURIComponent(name)}`;
}

function present(fields) {
  const absent = [undefined, null, false, ""];
  return Object.entries(fields).filter(([, value]) => !absent.includes(value));
}

function jsonBody(value) {
  return { body: JSON.stringify(value), contentType: "application/json" };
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

function either(signal, optional) {
  return optional ? AbortSignal.any([signal, optional]) : signal;
}

// Waits for about `ms`, or until `signal` aborts.
function backOff(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(done, signal?.aborted ? 0 : ms * (0.5 + Math.random()));
    signal?.addEventListener("abort", done);
    function done() {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    }
  });
}
