// A program's configuration, which stays up to date in the background.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { CacheFile } from "./cache.js";
import { CheckRetries } from "./checkretries.js";
import { parseDocument } from "./document.js";
import { checkNoOptions, invalid } from "./errors.js";
import { isOrderlyExit } from "./exit.js";
import { healthOptionsOf } from "./healthcheck.js";
import { valuesOfDocument } from "./mask.js";
import { identityOf, Offers } from "./offers.js";
import { CheckReturnedFalse, FAILED, STOPPED, reasonFor } from "./report.js";
import { process } from "./runtime.js";
import { backoff, onAbort, sleep, until } from "./time.js";
import { EAGER } from "./traffic.js";

/** @typedef {import("./offers.js").Offer} ConfigOffer */

export class Config {
  #options;
  #reporter;
  #offers;
  #cache;
  #retries;
  #closed = new AbortController();
  #current; // the value in use, with its response and identity
  #isTorn = false; // onChange has failed, so the program may have parts of two values
  #refused; // the identity of the last offer and the reason, if it was refused
  #saved; // the identity in the cache
  #store;
  #revision = 0; // of the last report
  #trouble; // why the store gives no offers

  /**
   * Gets the first value from the store, or else from the cache.
   * @param {any} nodes @param {Function} newReporter @param {string[]} layers @param {any} options
   */
  static async start(nodes, newReporter, layers, options) {
    const config = new Config();
    const { optional, name, cache, onError, signal } = (config.#options = checked(layers, options));
    config.#cache = cache && (await CacheFile.at(cache, layers, nodes.urls));
    config.#retries = new CheckRetries(config.#options.retryCheckForMs);
    config.#reporter = await newReporter(layers, name, config.#options.health, onError);
    const lists = { layer: layers, optional, consumer: [config.#reporter.key] };
    config.#offers = new Offers(nodes, lists, config.#closed.signal);
    onAbort(config.#closed.signal, onAbort(signal, () => config.close()));
    try {
      await config.#begin();
      signal?.throwIfAborted();
    } catch (error) {
      await config.close({ failed: true });
      throw signal?.aborted ? signal.reason : error;
    }
    config.#reporter.hasValues = true;
    config.#follow();
    return config;
  }

  get current() {
    return this.#current.value;
  }

  stopping() {
    this.#reporter.stopping();
  }

  async close({ failed = !isOrderlyExit(process?.exitCode) } = {}) {
    this.#closed.abort();
    await this.#reporter.close(failed ? FAILED : STOPPED);
  }

  async #begin() {
    const flaw = this.#cache && (await this.#cache.findFlaw(this.#options.strictCache));
    if (flaw) this.#warn(flaw, "problem with the cache");
    for (let failure; (failure = await this.#askFirst()); ) {
      if (await this.#loadCache()) {
        this.#warn(failure.error, "using the cache, because the cluster gave no usable values");
        return;
      }
      if (!this.#retries.delaysRefusal()) {
        await this.#reportFirstFailure();
        if (await this.#tryOpenChange()) return;
        throw failure.error;
      }
      await sleep(Math.max(this.#retries.waitMs(), 100), this.#closed.signal);
      this.#closed.signal.throwIfAborted();
    }
  }

  // Asks once more after a refusal, because new code may need a key that stages hold back.
  async #tryOpenChange() {
    if (!this.#reporter.isHeldBack) return false;
    const offer = await this.#offers.ask(EAGER).catch(() => undefined); // the refusal says more
    if (offer) await this.#consider(offer);
    return Boolean(this.#current);
  }

  // Returns {error} unless there is a value.
  async #askFirst() {
    try {
      const offer = (await this.#offers.ask(EAGER)) ?? this.#retries.offer;
      this.#trouble = undefined;
      return await this.#consider(offer);
    } catch (/** @type {any} */ error) {
      if (error.status === 400 || this.#closed.signal.aborted) throw error;
      this.#trouble = error.code ?? error.name;
      return { error };
    }
  }

  async #follow() {
    const { signal } = this.#closed;
    for (let failures = 0, polls = !this.#trouble; !signal.aborted; ) {
      const began = performance.now();
      try {
        const waitMs = this.#retries.waitMs();
        const news = await (polls ? this.#offers.poll(waitMs) : this.#offers.ask());
        // That happens at a node that shuts down, or behind a proxy that allows no polls.
        const endedEarly = polls && !news && performance.now() - began < waitMs / 2;
        if (polls && !endedEarly) failures = 0;
        polls = !endedEarly;
        this.#trouble = undefined;
        const offer = news ?? this.#retries.dueOffer();
        const refusal = offer && (await this.#consider(offer));
        if (refusal?.isNew) {
          this.#warn(refusal.error, `refused revision ${offer.revision}, keeping older values`);
        }
        if (endedEarly) await sleep(backoff(failures++, 5000), signal);
      } catch (/** @type {any} */ error) {
        const trouble = error.code ?? error.name;
        if (!polls && trouble !== this.#trouble) {
          this.#trouble = trouble;
          this.#warn(error, "cut off from the cluster, keeping the current values");
        }
        // An ask that was cut off has waited for the shared backoff.
        const pauseFrom = !polls && this.#offers.isCutOff ? began : performance.now();
        polls = false;
        await sleep(until(pauseFrom + backoff(failures++, 5000)), signal);
      }
    }
  }

  /**
   * Uses an offer if the program accepts it, and reports. Returns {error, isNew} for a refusal.
   * @param {ConfigOffer} offer
   */
  async #consider(offer) {
    const { flaw, identity } = offer;
    if (this.#isOnlyHeldBack(offer)) {
      await this.#report("refused", offer, this.#refused.reason);
      return { isNew: false };
    }
    this.#retries.offer = undefined;
    if (offer.store !== this.#store) this.#retries.first = undefined;
    if (flaw) return this.#refuse(offer, flaw, flaw.message);
    if (identity !== this.#current?.identity || this.#isTorn) {
      // A refused document is tried again, but a rollout must not miss the refusal.
      const isNew = identity !== this.#refused?.identity;
      if (isNew && !offer.skipTrying) await this.#report("trying", offer);
      let accepted;
      try {
        accepted = await this.#check(offer.text, identity);
        await this.#use(accepted);
      } catch (error) {
        const reason = await reasonFor(error, () => this.#offers.listKeys());
        if (!accepted) this.#retries.schedule(offer, reason, isNew);
        return this.#refuse(offer, error, reason);
      }
    }
    this.#refused = undefined;
    this.#retries.first = undefined;
    if (!offer.canary) await this.#saveCache(offer);
    await this.#report("healthy", offer);
    return undefined;
  }

  /**
   * A write that is held back may be the undo, which must not bring refused values once more.
   * @param {ConfigOffer} offer
   */
  #isOnlyHeldBack({ flaw, identity, held }) {
    if (flaw || this.#retries.offer || identity !== this.#refused?.identity) return false;
    return held.some((revision) => revision > this.#revision);
  }

  /** @param {ConfigOffer} offer @param {unknown} error @param {string} reason */
  async #refuse(offer, error, reason) {
    const isNew = offer.identity !== this.#refused?.identity || reason !== this.#refused?.reason;
    this.#refused = { identity: offer.identity, reason };
    if (this.#retries.delaysRefusal()) {
      await this.#report("trying", offer);
    } else {
      await this.#reportFirstFailure();
      await this.#report("refused", offer, reason);
    }
    return { error, isNew };
  }

  // Keeps rollouts from blaming a change that has arrived during the retries.
  async #reportFirstFailure() {
    const { first } = this.#retries;
    this.#retries.first = undefined;
    if (first) await this.#report("refused", first.offer, first.reason);
  }

  /** @param {string} response @param {string} identity */
  async #check(response, identity) {
    const { check } = this.#options;
    const { document } = parseDocument(response);
    this.#closed.signal.throwIfAborted();
    this.#reporter.mask?.add(valuesOfDocument(document));
    const result = await check?.(document);
    this.#closed.signal.throwIfAborted();
    if (result === false) throw new CheckReturnedFalse();
    const value = result === true ? document : result ?? document;
    return { response, identity, value };
  }

  /** @param {{identity: string, value: unknown}} accepted */
  async #use(accepted) {
    this.#closed.signal.throwIfAborted();
    const { onChange } = this.#options;
    const previous = this.#current;
    this.#current = accepted;
    try {
      if (previous) await onChange?.(this.current);
    } catch (error) {
      this.#current = previous;
      if (accepted.identity !== previous.identity) await this.#restoreListener();
      throw error;
    }
    this.#isTorn = false;
    this.#reporter.mask?.accept();
  }

  // Lets onChange take back what it has done with a refused value.
  async #restoreListener() {
    // The program may have changed its value, for example to take a password out. But a check can
    // fail for a while, and onChange must go back even then.
    const { response, identity } = this.#current;
    this.#current = await this.#check(response, identity).catch(() => this.#current);
    if (this.#closed.signal.aborted) return;
    const { onChange } = this.#options;
    try {
      await onChange(this.current);
      this.#isTorn = false;
    } catch (error) {
      if (!this.#isTorn) this.#warn(error, "onChange fails with the previous values too");
      this.#isTorn = true;
    }
  }

  /** @param {string} state @param {ConfigOffer} offer @param {string} [reason] */
  #report(state, { store, revision, held, canary }, reason) {
    // The revisions of another store mean nothing.
    const reset = store !== this.#store &&
      { running: 0, runningHeld: undefined, tried: { revision: 0 } };
    this.#store = store;
    this.#revision = revision;
    const tried = state !== "healthy" && { tried: { revision, held } };
    const fields = { store, revision, held, canary, reason, ...reset, ...tried };
    return this.#reporter.send(state, fields);
  }

  async #loadCache() {
    try {
      const saved = this.#cache && (await this.#cache.load(this.#options.strictCache));
      const identity = saved && identityOf(saved);
      if (!saved || identity === this.#refused?.identity) return false;
      await this.#use(await this.#check(saved, identity));
      return true;
    } catch (error) {
      this.#warn(error, "can't start from the cache");
      return false;
    }
  }

  /** @param {ConfigOffer} offer */
  async #saveCache({ identity, text }) {
    if (!this.#cache || identity === this.#saved) return;
    try {
      await this.#cache.save(text);
      this.#saved = identity;
    } catch (error) {
      this.#warn(error, "a start during an outage won't have these values");
    }
  }

  /** @param {unknown} error @param {string} what */
  async #warn(error, what) {
    if (this.#closed.signal.aborted) return;
    const { layers, onError } = this.#options;
    try {
      if (onError) await onError(error);
      else console.warn(`fencekv: configuration ${layers}: ${what}: ${error}`);
    } catch (thrown) {
      console.error(`fencekv: onError of the config of ${layers} has failed:`, thrown);
    }
  }
}

/** @param {string[]} layers @param {any} options */
function checked(layers, options) {
  const { optional = [], name, cache, check, onChange, onError, signal, ...more } = options;
  const { retryCheckForMs = 0, strictCache = true, health, healthyWithinMs, ...unknown } = more;
  checkNoOptions(unknown);
  if (typeof retryCheckForMs !== "number" || !(retryCheckForMs >= 0)) {
    throw invalid("retryCheckForMs is no time.\nPass milliseconds, such as 30_000.");
  }
  if (layers.length === 0 || layers.some((layer) => typeof layer !== "string")) {
    throw invalid('The layers are no list of prefixes.\nPass one such as ["app/"].');
  }
  for (const layer of [optional].flat()) {
    if (layers.includes(layer)) continue;
    throw invalid(`"${layer}" is optional, but no layer.\nAdd it to the layers.`);
  }
  for (const [option, value] of Object.entries({ check, onChange, onError })) {
    if (value && typeof value !== "function") throw invalid(`${option} is no function.\nPass one.`);
  }
  if (cache && typeof cache !== "string") throw invalid("cache is no string.\nPass a file's name.");
  const checking =
    { check, retryCheckForMs, onChange, onError, health: healthOptionsOf(health, healthyWithinMs) };
  return { layers, optional: [optional].flat(), name, cache, strictCache, signal, ...checking };
}
