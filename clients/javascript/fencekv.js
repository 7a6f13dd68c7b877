// The fencekv client for Node.js and for pages that fencekv serves.
//
//   const kv = new Client(["https://n1:8700", "https://n2:8700", "https://n3:8700"], { secret });
//   await kv.withLock("app/report", { waitMs: 60_000 }, async (lock) => {
//     await lock.put("app/report", await makeReport(lock.signal));
//   });
//
// fencekv.d.ts describes every method. This file turns them into requests, and lib/ does the rest.

import { checkNotEmpty, checkRollbackTarget, optionsIn } from "./lib/conditions.js";
import { Config } from "./lib/config.js";
import { consume } from "./lib/consumer.js";
import { documentsOf, parseDocument } from "./lib/document.js";
import { encode, jsonOf, latin1, pathOf, post, randomId } from "./lib/encoding.js";
import { storeIdOf, textOf } from "./lib/encoding.js";
import { checkNoOptions, errorOf, invalid, LockLostError } from "./lib/errors.js";
import { Follower } from "./lib/follow.js";
import { healthOptionsOf } from "./lib/healthcheck.js";
import { cleanupSignal, Lock } from "./lib/lock.js";
import { Nodes } from "./lib/nodes.js";
import { registeredKey, Registration } from "./lib/register.js";
import { Reporter, warnOfUnseen } from "./lib/report.js";
import { process } from "./lib/runtime.js";
import { backoff, sleep, until } from "./lib/time.js";
import { REPORT_TTL_MS, TRAFFIC, URGENT } from "./lib/traffic.js";
import { Turns } from "./lib/turns.js";

export { bytesOf } from "./lib/encoding.js";
export { FencekvError, LockHeldError, LockLostError, OutcomeUnknownError } from "./lib/errors.js";
export { isConfidential } from "./lib/nodes.js";

export const VERSION = "0.14.0";

const LIST_ATTEMPTS = 5; // of listAll, if its revision is gone before the last page

export class Client {
  #nodes;
  #turns = new Turns();
  #reportTurns = new Turns(); // a report that waits patiently must not hold up a registration

  constructor(endpoints, ...rest) {
    this.#nodes = new Nodes([endpoints].flat(), optionsIn(rest));
  }

  static fromEnv(options = {}, env = process?.env ?? {}) {
    options = optionsIn([options]);
    const { FENCEKV_CACERT: cacert, FENCEKV_CERT: cert, FENCEKV_KEY: key } = env;
    const allowPlaintext = env.FENCEKV_INSECURE_ALLOW_PLAINTEXT === "true";
    const logsIn = options.loginTokenFile || options.loginToken;
    const secret = logsIn ? undefined : env.FENCEKV_AUTH_TOKEN;
    options = { secret, cacert, cert, key, allowPlaintext, ...options };
    if (!options.secret && !logsIn) {
      options = { loginTokenFile: env.FENCEKV_LOGIN_TOKEN_FILE, ...options };
    }
    const scheme = options.cacert || options.cert ? "https://" : "http://";
    const endpoints = (env.FENCEKV_ADDR || "http://127.0.0.1:8700").split(",")
      .map((text) => text.trim()).filter(Boolean)
      .map((text) => (/^[^/]+:\d+\/?$/.test(text) ? scheme + text : text));
    return new Client(endpoints, options);
  }

  get storeId() {
    return this.#nodes.storeId;
  }

  async get(key, ...rest) {
    const { signal, ...query } = optionsIn(rest);
    const { headers, bytes } = await this.#nodes.read({ path: pathOf("kv", key), query, signal });
    return {
      bytes,
      text: textOf(bytes),
      contentType: headers.get("Content-Type") ?? "",
      revision: Number(headers.get("ETag")?.match(/\d+/)),
      version: Number(headers.get("Fence-Version")),
    };
  }

  async config(layers, ...rest) {
    return Config.start(this.#nodes, this.#reporter.bind(this), [layers].flat(), optionsIn(rest));
  }

  async document(prefix, ...rest) {
    const { signal, ...query } = optionsIn(rest);
    const { bytes } = await this.#nodes.read({ path: pathOf("document", prefix), query, signal });
    const text = new TextDecoder().decode(bytes);
    return { value: parseDocument(text), text };
  }

  async *followDocument(prefix, ...rest) {
    const { signal, onRetry, ...unknown } = optionsIn(rest);
    checkNoOptions(unknown);
    yield* documentsOf(this, prefix, { signal, onRetry });
  }

  async meta(key, ...rest) {
    return this.read(pathOf("kv", key), { ...optionsIn(rest), meta: true });
  }

  async list(...rest) {
    return this.read("/v1/kv", optionsIn(rest));
  }

  async listAll(...rest) {
    const { signal, ...options } = optionsIn(rest);
    for (let attempts = 1; ; attempts++) {
      try {
        return await this.#listPages({ limit: 1000, ...options }, signal);
      } catch (error) {
        if (error?.code !== "compacted" || attempts === LIST_ATTEMPTS) throw error;
      }
    }
  }

  async changes(...rest) {
    return this.read("/v1/history", optionsIn(rest));
  }

  async diff(...rest) {
    const { signal, ...options } = optionsIn(rest);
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

  async erase(key, ...rest) {
    return this.#write(post(pathOf("erase", key)), optionsIn(rest));
  }

  async policies(...rest) {
    return (await this.read("/v1/policies", optionsIn(rest))).policies;
  }

  async setPolicy(prefix, change, ...rest) {
    const request = { ...post(pathOf("policies", prefix), change), method: "PUT" };
    return this.#write(request, optionsIn(rest));
  }

  async put(key, value, ...rest) {
    const { contentType, ...options } = optionsIn(rest);
    const headers = { "Content-Type": contentType };
    const request = { method: "PUT", path: pathOf("kv", key), headers, body: encode(value) };
    return this.#change(request, options);
  }

  async putWithTtl(key, value, ...rest) {
    const { ttlMs, contentType, ifRevision, ...options } = optionsIn(rest);
    const request = ttlRequest(key, encode(value), { ttlMs, contentType, ifRevision });
    return this.#change(request, options);
  }

  async register(name, value, ...rest) {
    const { ttlMs = 5000, contentType, onError, signal, ...unknown } = optionsIn(rest);
    checkNoOptions(unknown);
    if (!(Number.isInteger(ttlMs) && ttlMs >= 1000 && ttlMs <= 86_400_000)) {
      throw invalid(`ttlMs is ${ttlMs}.\nUse a whole number from 1000 to 86400000.`);
    }
    const bytes = encode(value);
    const key = await registeredKey(name, bytes);
    signal?.throwIfAborted();
    const put = ttlRequest(key, bytes, { ttlMs, contentType });
    return new Registration(this.#nodes, this.#turns, key, put, { ttlMs, onError, signal });
  }

  async delete(key, ...rest) {
    return this.#change({ method: "DELETE", path: pathOf("kv", key) }, optionsIn(rest));
  }

  async txn(transaction, ...rest) {
    const request = { ...txnRequest(transaction), scope: transaction.resource };
    return this.#change(request, optionsIn(rest));
  }

  async checkTxn(transaction, ...rest) {
    const options = optionsIn(rest);
    return (await this.#ask(txnRequest(transaction), { "dry-run": true }, options)).refusals;
  }

  async rollback(prefix, target, ...rest) {
    return this.#change(rollbackRequest(prefix, target), optionsIn(rest));
  }

  async checkRollback(prefix, target, ...rest) {
    return this.#ask(rollbackRequest(prefix, target), { "dry-run": true }, optionsIn(rest));
  }

  async writeOnly(keys, ...rest) {
    const found = await this.#ask(post("/v1/write-only", { keys }), {}, optionsIn(rest));
    return [...found.writeOnly, ...(found.passwords ?? [])];
  }

  async touch(resource, ...rest) {
    return this.#write(post(pathOf("touch", resource)), optionsIn(rest));
  }

  async *watch(...rest) {
    const options = optionsIn(rest);
    for await (const events of this.#watchBatches(options)) {
      for (const event of events) {
        if (options.signal?.aborted) return;
        yield event;
      }
    }
  }

  async *follow(...rest) {
    const { prefix, keepLeased, report, name, signal, onRetry, ...others } = optionsIn(rest);
    const { health, healthyWithinMs, ...unknown } = others;
    checkNoOptions(unknown);
    const healthOptions = healthOptionsOf(health, healthyWithinMs);
    const watch = this.#watchBatches.bind(this);
    const follower = new Follower(this, watch, { prefix, keepLeased, signal, onRetry });
    if (report === undefined && !healthOptions) {
      yield* follower.trees();
      return;
    }
    const use = report === undefined ? () => {} : report;
    if (typeof use !== "function") throw invalid("report is no function.\nPass one.");
    const reporter = await this.#reporter([prefix], name, healthOptions);
    yield* consume(this.#nodes, follower, reporter, { prefix, use, signal, onRetry });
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
      await lock.release({ signal: cleanupSignal() }).catch((error) => (releaseError = error));
    }
    if (releaseError instanceof LockLostError) throw releaseError;
    return result;
  }

  async lock(resource, ...rest) {
    const { ttlMs = 15_000, graceMs = ttlMs / 10, ...options } = optionsIn(rest);
    if (!(graceMs >= 0 && graceMs <= ttlMs / 2)) {
      throw invalid(`graceMs is ${graceMs}.\nUse a number from 0 to half of ttlMs.`);
    }
    const confirms = options.key !== undefined || options.value !== undefined; // see Lock.start
    const answer = await this.#acquire(resource, { ...options, ttlMs }, confirms);
    const lock = await Lock.start(this, this.#nodes, answer, graceMs, options.signal);
    if (options.slots) lock.slot = Number(lock.resource.slice(resource.length, -1));
    return lock;
  }

  async acquire(resource, ...rest) {
    return jsonOf(await this.#acquire(resource, optionsIn(rest)));
  }

  async renew({ resource, leaseId }, ...rest) {
    const { signal, ...fields } = optionsIn(rest);
    const request = post(pathOf("renew", resource), { ...fields, leaseId });
    return jsonOf(await this.#nodes.send({ ...request, signal, lane: "renewal" }));
  }

  // A lease ends only once, so a release needs no base.
  async release({ resource, leaseId }, options) {
    const request = post(pathOf("release", resource), { leaseId });
    return this.#write(request, { requestId: randomId(), ...options });
  }

  async revoke(resource, ...rest) {
    const { token, ...others } = optionsIn(rest);
    checkNotEmpty({ token });
    return this.#write({ ...post(pathOf("revoke", resource)), query: { token } }, others);
  }

  async fenced(key, ...rest) {
    return (await this.read(pathOf("fenced", key), optionsIn(rest))).fenced;
  }

  async getLock(resource, ...rest) {
    return this.read(pathOf("locks", resource), optionsIn(rest));
  }

  async listLocks(...rest) {
    return this.read("/v1/locks", optionsIn(rest));
  }

  async decisions(...rest) {
    return this.read("/v1/decisions", optionsIn(rest));
  }

  async timeline(resource, ...rest) {
    return this.read(pathOf("timeline", resource), optionsIn(rest));
  }

  async request(scope, id, ...rest) {
    return this.read(pathOf("requests", scope), { ...optionsIn(rest), id });
  }

  async seal(scope, id, ...rest) {
    if (rest[0] instanceof Error) rest[0] = { requestBase: rest[0].requestBase };
    const { signal, requestBase, ...unknown } = optionsIn(rest);
    checkNoOptions(unknown);
    const request = { ...post(pathOf("seal", scope)), query: { id }, requestBase, signal };
    return jsonOf(await this.#nodes.send(request));
  }

  async whoami(...rest) {
    return this.read("/v1/access/whoami", optionsIn(rest));
  }

  async status(...rest) {
    return this.read("/v1/status", optionsIn(rest));
  }

  async read(path, ...rest) {
    const { signal, ...query } = optionsIn(rest);
    // Any other beginning would become part of the host's name, and send the secret elsewhere.
    if (!/^\/[^?#]*$/.test(path)) {
      throw invalid(`"${path}" is not a path.\nBegin with a slash. Pass parameters as options.`);
    }
    return jsonOf(await this.#nodes.read({ path, query, signal }));
  }

  // Yields the events that have arrived together, as an array.
  async *#watchBatches({ prefix, after: start, signal, onRetry, ...others }) {
    let after = start;
    const { storeId = after > 0 ? this.storeId : undefined, ...unknown } = others;
    checkNoOptions(unknown);
    const source = { storeId, traffic: others[TRAFFIC] };
    let failures = 0;
    while (!signal?.aborted) {
      try {
        for await (const events of this.#nodes.events({ prefix, after }, source, signal)) {
          if (signal?.aborted) return;
          for (const { revision } of events) after = Math.max(after ?? 0, revision);
          failures = 0;
          yield events;
        }
      } catch (error) {
        if (signal?.aborted) return;
        if (source.final) throw source.final;
        if (source.skipped) continue;
        onRetry?.(error);
      }
      await sleep(backoff(failures++), signal);
    }
  }

  async #reporter(prefixes, name, health, onError) {
    const key = `rollouts/${prefixes.at(-1)}@consumers/${randomId()}`;
    for (const prefix of prefixes) {
      if (prefix?.endsWith("/") && !key.startsWith(prefix)) continue;
      throw invalid(`A follower of "${prefix}" can't report.\nPass a prefix such as "app/".`);
    }
    const fields = { ttlMs: REPORT_TTL_MS, contentType: "application/json" };
    const options =
      { ttlMs: REPORT_TTL_MS, onError: warnOfUnseen(onError), signal: undefined, isReport: true };
    return new Reporter(key, {
      name: String(name || (await defaultHolder())),
      prefixes,
      health,
      put: (value) => ttlRequest(key, encode(value), fields),
      register: (put) => new Registration(this.#nodes, this.#reportTurns, key, put, options),
    });
  }

  // Sends a POST that changes nothing.
  async #ask(request, query, { signal, ...unknown }) {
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

  // Is #write for the calls that change what consumers get. The node checks the value of `now`.
  async #change(request, options) {
    const { now, ...others } = options;
    const headers = { ...request.headers, "Change-Now": now || undefined };
    return this.#write({ ...request, headers }, others);
  }

  async #write(request, options) {
    const { token, ifRevision, reason, ...others } = options;
    const { requestId, requestBase, signal, ...unknown } = others;
    checkNoOptions(unknown);
    checkNotEmpty({ token, ifRevision });
    const headers = {
      "Fence-Token": token,
      "If-Match": ifRevision === undefined ? undefined : `"${ifRevision}"`,
      "Change-Reason": reason && latin1(encode(reason)),
      ...request.headers,
    };
    const complete = { ...request, headers, requestId, requestBase, signal };
    return (await this.#nodes.write(complete)).json;
  }

  async #acquire(resource, { signal, waitMs = 0, value, ...fields }, confirms = false) {
    if (!(Number.isFinite(waitMs) && waitMs >= 0)) {
      throw invalid(`waitMs is ${waitMs}.\nUse a number from 0 to 86400000.`);
    }
    if (value !== undefined) fields.valueBase64 = btoa(latin1(encode(value)));
    fields.holder ??= await defaultHolder();
    const request = { ...post(pathOf("acquire", resource), fields), traffic: URGENT };
    const waitEnd = waitMs ? performance.now() + waitMs : undefined;
    // Each attempt asks only for the rest of the wait.
    const body = () =>
      JSON.stringify({ ...fields, waitMs: waitMs && Math.max(1, Math.floor(until(waitEnd))) });
    // Proxies take a long silence for a failure of the node.
    const prefer = `respond-async, wait=5${confirms ? ", confirm-grant" : ""}`;
    const headers = { ...request.headers, Prefer: waitMs > 0 && prefer };
    for (let failures = 0; ; failures++) {
      try {
        return await this.#nodes.write({ ...request, headers, body, waitEnd, signal });
      } catch (error) {
        // No answer arrived for so long that the place in the queue, or even the lease, is gone.
        if (["not_holder", "request_expired"].includes(error?.code) && until(waitEnd ?? 0) > 0) {
          await sleep(backoff(failures), signal);
          continue;
        }
        if (error?.outcome !== "unknown") throw error;
        if (!(await this.#undoAcquire(resource, request, error))) throw error;
        signal?.throwIfAborted();
        const last = error.status && error.cause ? error.cause : error; // has the node's own text
        const { requestId } = error;
        const problem = { ...last.problem, outcome: "not_applied", requestId };
        throw errorOf(problem, { cause: last.cause });
      }
    }
  }

  // Keeps a lock from going to a caller that has given up, and reports whether that worked.
  async #undoAcquire(resource, request, { requestId, requestBase }) {
    const signal = cleanupSignal();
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

function ttlRequest(key, bytes, fields) {
  const put = { holder: "put with a TTL", replace: true, key, valueBase64: btoa(latin1(bytes)) };
  return post(pathOf("acquire", key), { ...put, ...fields });
}

function txnRequest(transaction) {
  const ops = transaction.ops.map(({ value, ...op }) =>
    value instanceof Uint8Array ? { ...op, valueBase64: btoa(latin1(value)) } : { ...op, value });
  return post("/v1/txn", { ...transaction, ops });
}

function rollbackRequest(prefix, target) {
  checkRollbackTarget(target);
  return post(pathOf("rollback", prefix), { ...target });
}

async function defaultHolder() {
  return process?.pid ? `${(await import("node:os")).hostname()}:${process.pid}` : "a web page";
}
