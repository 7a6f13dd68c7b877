// The fencekv client for Node.js and for pages that fencekv serves.
//
//   const kv = new Client(["https://n1:8700", "https://n2:8700", "https://n3:8700"], { secret });
//   await kv.withLock("app/report", { waitMs: 60_000 }, async (lock) => {
//     await lock.put("app/report", await makeReport(lock.signal));
//   });
//
// fencekv.d.ts describes every method. This file turns them into requests, and lib/ does the rest.

import { checkOptionsOrIndex, checkRollbackTarget, checkWriteOptions } from "./lib/conditions.js";
import { checkNotEmpty } from "./lib/conditions.js";
import { Config } from "./lib/config.js";
import { consume } from "./lib/consumer.js";
import { documentsOf, parseDocument } from "./lib/document.js";
import { encode, jsonOf, latin1, pathOf, post, randomId, storeIdOf } from "./lib/encoding.js";
import { merge, textOf } from "./lib/encoding.js";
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

export const VERSION = "0.12.0";

const LIST_ATTEMPTS = 5; // of listAll, if its revision is gone before the last page

export class Client {
  #nodes;
  #turns = new Turns();
  #reportTurns = new Turns(); // a report that waits patiently must not hold up a registration

  constructor(endpoints, options = {}) {
    this.#nodes = new Nodes([endpoints].flat(), options);
  }

  static fromEnv(options = {}, env = process?.env ?? {}) {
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

  async config(layers, options = {}) {
    return Config.start(this.#nodes, this.#reporter.bind(this), [layers].flat(), options);
  }

  async document(prefix, { signal, ...query } = {}) {
    const { bytes } = await this.#nodes.read({ path: pathOf("document", prefix), query, signal });
    const text = new TextDecoder().decode(bytes);
    return { value: parseDocument(text), text };
  }

  async *followDocument(prefix, { signal, onRetry, ...unknown } = {}) {
    checkNoOptions(unknown);
    yield* documentsOf(this, prefix, { signal, onRetry });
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

  async erase(key, options, ...extra) {
    checkOptionsOrIndex(options, extra);
    return this.#write(post(pathOf("erase", key)), options);
  }

  async policies(options) {
    return (await this.read("/v1/policies", options)).policies;
  }

  async setPolicy(prefix, change, options) {
    return this.#write({ ...post(pathOf("policies", prefix), change), method: "PUT" }, options);
  }

  async put(key, value, options, ...extra) {
    checkWriteOptions(options, extra);
    return this.#write({ method: "PUT", path: pathOf("kv", key), body: encode(value) }, options);
  }

  async putWithTtl(key, value, { ttlMs, contentType, ifRevision, ...options } = {}) {
    checkWriteOptions(options, []);
    return this.#write(ttlRequest(key, encode(value), { ttlMs, contentType, ifRevision }), options);
  }

  async register(name, value, { ttlMs = 5000, contentType, onError, signal, ...unknown } = {}) {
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

  async delete(key, options, ...extra) {
    checkOptionsOrIndex(options, extra);
    return this.#write({ method: "DELETE", path: pathOf("kv", key) }, options);
  }

  async txn(transaction, options, ...extra) {
    checkOptionsOrIndex(options, extra);
    return this.#write({ ...txnRequest(transaction), scope: transaction.resource }, options);
  }

  async checkTxn(transaction, options) {
    return (await this.#ask(txnRequest(transaction), { "dry-run": true }, options)).refusals;
  }

  async rollback(prefix, target, options, ...extra) {
    checkWriteOptions(options, extra);
    return this.#write(rollbackRequest(prefix, target), options);
  }

  async checkRollback(prefix, target, options) {
    return this.#ask(rollbackRequest(prefix, target), { "dry-run": true }, options);
  }

  async writeOnly(keys, options) {
    const found = await this.#ask(post("/v1/write-only", { keys }), {}, options);
    return [...found.writeOnly, ...(found.passwords ?? [])];
  }

  async touch(resource, options) {
    return this.#write(post(pathOf("touch", resource)), options);
  }

  async *watch({ prefix, after, signal, onRetry, ...others } = {}) {
    const { storeId = after > 0 ? this.storeId : undefined, ...unknown } = others;
    checkNoOptions(unknown);
    const source = { storeId, traffic: others[TRAFFIC] };
    let failures = 0;
    while (!signal?.aborted) {
      try {
        for await (const event of this.#nodes.events({ prefix, after }, source, signal)) {
          if (signal?.aborted) return;
          after = Math.max(after ?? 0, event.revision);
          failures = 0;
          yield event;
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

  async *follow({ prefix, keepLeased, report, name, signal, onRetry, ...others } = {}) {
    const { health, healthyWithinMs, ...unknown } = others;
    checkNoOptions(unknown);
    const healthOptions = healthOptionsOf(health, healthyWithinMs);
    if (healthOptions && report === undefined) report = () => {};
    const follower = new Follower(this, { prefix, keepLeased, signal, onRetry });
    if (report === undefined) {
      yield* follower.trees();
      return;
    }
    if (typeof report !== "function") throw invalid("report is no function.\nPass one.");
    const reporter = await this.#reporter([prefix], name, healthOptions);
    yield* consume(this.#nodes, follower, reporter, { prefix, use: report, signal, onRetry });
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

  async lock(resource, { ttlMs = 15_000, graceMs = ttlMs / 10, ...options } = {}) {
    if (!(graceMs >= 0 && graceMs <= ttlMs / 2)) {
      throw invalid(`graceMs is ${graceMs}.\nUse a number from 0 to half of ttlMs.`);
    }
    const confirms = options.key !== undefined || options.value !== undefined; // see Lock.start
    const answer = await this.#acquire(resource, { ...options, ttlMs }, confirms);
    const lock = await Lock.start(this, this.#nodes, answer, graceMs, options.signal);
    if (options.slots) lock.slot = Number(lock.resource.slice(resource.length, -1));
    return lock;
  }

  async acquire(resource, options) {
    return jsonOf(await this.#acquire(resource, options));
  }

  async renew({ resource, leaseId }, { signal, ...fields } = {}) {
    const request = post(pathOf("renew", resource), { ...fields, leaseId });
    return jsonOf(await this.#nodes.send({ ...request, signal, lane: "renewal" }));
  }

  // A lease ends only once, so a release needs no base.
  async release({ resource, leaseId }, options) {
    const request = post(pathOf("release", resource), { leaseId });
    return this.#write(request, { requestId: await randomId(), ...options });
  }

  async revoke(resource, options = {}, ...extra) {
    checkOptionsOrIndex(options, extra);
    const { token, ...others } = options;
    checkNotEmpty({ token });
    return this.#write({ ...post(pathOf("revoke", resource)), query: { token } }, others);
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

  async #reporter(prefixes, name, health, onError) {
    const key = `rollouts/${prefixes.at(-1)}@consumers/${await randomId()}`;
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
    checkNotEmpty({ token, ifRevision });
    const headers = {
      "Fence-Token": token,
      "If-Match": ifRevision === undefined ? undefined : `"${ifRevision}"`,
      "Change-Reason": reason && latin1(encode(reason)),
      "Content-Type": contentType,
      ...request.headers,
    };
    const complete = merge(request, { headers, requestId, requestBase, signal });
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
