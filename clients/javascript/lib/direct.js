// The connections of a client in Node.js and Bun.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { Dialer } from "./dialer.js";
import { encode, present } from "./encoding.js";
import { invalid } from "./errors.js";
import { sendBlocking } from "./exit.js";
import { FILE_POLL_MS, Files, FileWaiters, noFileError } from "./files.js";
import { IncomingResponse } from "./incoming.js";
import { verifiesPeer } from "./lookups.js";
import { Bun, Deno, process, RESENDS_SILENTLY } from "./runtime.js";
import { sleep, Stopwatch } from "./time.js";

const FILE_POLLS = 8; // in one attempt

/** @type {any} */
let runtime; // the modules of Node.js, which a browser must not import, and the process's Files

// Sends requests with node:http, each over a connection of its lane. fetch may queue a renewal
// behind a watch, and can choose neither an address nor certificates.
export class DirectHttp {
  #files; // the names of those for TLS, by their option in node:tls
  #contents;
  #read; // a Stopwatch, started when the files were last read
  #agents = {}; // by protocol and lane
  #dialer = new Dialer();
  #lookups; // only in Node.js
  /** @type {WeakMap<object, number>} */
  #heardAt = new WeakMap(); // when each socket had its last response
  #fullUntil = {}; // by lane, so that hundreds of waiting requests don't all count files
  waiters = new FileWaiters();

  constructor(files, lookups) {
    this.#lookups = lookups;
    this.#files = present(files);
  }

  // Returns a function that sends to a URL object, unless only fetch itself will do.
  fetchFor({ url, address }, lane, exchange) {
    const needed = address || (this.#files.length > 0 && url.startsWith("https:"));
    if (!needed && needsFetch()) return undefined;
    return (target, init) => this.#send(target, address, lane, exchange, init);
  }

  // See sendBlocking. It leaves out the endpoints that only fetch may reach.
  sendAtExit(endpoints, requests) {
    const attempts = endpoints.filter((endpoint) => runtime && this.fetchFor(endpoint))
      .map(({ url, address }) => requests.map(({ path, method, headers, body }) =>
        ({ ...this.#optionsFor(new URL(url + path), address, { method, headers }), body })));
    if (attempts.length > 0) sendBlocking(runtime.threads, attempts);
  }

  async #send(url, address, lane, exchange, { method, headers, body }) {
    exchange.unsent = true;
    exchange.reached = false;
    if (!runtime) await loadRuntime();
    const http = url.protocol === "https:" ? runtime.https : runtime.http;
    const resolving = this.#lookups && { lookup: this.#lookups.optionFor(url, address), address };
    // Without last good addresses, only this lets one of a name's addresses outlast a DNS failure.
    const fixed = verifiesPeer(url.protocol) ? undefined : address;
    const options = Object.assign(this.#optionsFor(url, fixed, { method, headers }), resolving);
    const agents = (this.#agents[url.protocol] ??= newAgents(http, this.#dialer));
    const choose = () => this.#choose(agents, lane, options, exchange.traffic?.patient);
    let agent;
    // Without a free file, another node would be no better.
    for (let polls = 0; !exchange.ended && !(agent = choose()); ) {
      if (lane === "wait") this.waiters.canConnect = choose;
      if (polls++ === FILE_POLLS) throw noFileError();
      await sleep(FILE_POLL_MS, exchange.signal);
    }
    exchange.throwIfEnded();
    exchange.unsent = false;
    exchange.reached = true;
    const response = await new Promise((resolve, reject) => {
      const begin = (agent) => http.request({ agent, exchange, ...options }, resolve);
      const request = this.#skipsIdle(agent, options, lane, exchange)
        ? withoutIdle(agents[lane], options, begin)
        : begin(agent);
      request.on("error", reject);
      exchange.onEnd(() => request.res?.complete || request.destroy());
      request.end(typeof body === "string" ? encode(body) : body);
    });
    if (response.socket) this.#heardAt.set(response.socket, performance.now());
    runtime.files.keepSpares();
    // After a pause, Node.js sees the response before it has noted the end of its own write. Until
    // then it keeps the connection, and the next renewal would lose steps to a new handshake.
    if (!response.req?.writableFinished) await new Promise((go) => runtime.timers.setImmediate(go));
    return new IncomingResponse(response);
  }

  /**
   * Asks the exchange whether it replaces the idle connection that an agent would give it.
   * @param {any} agent @param {any} options @param {string} lane @param {any} exchange
   */
  #skipsIdle(agent, options, lane, exchange) {
    const heardAt = (/** @type {any} */ socket) => this.#heardAt.get(socket) ?? Infinity;
    const next = idleSockets(agent, options).pop();
    if (!next || !exchange.skipsIdle?.(heardAt(next))) return false;
    if (!runtime.files.hasRoom(lane, 1)) next.destroy();
    exchange.closeIdle = (/** @type {number} */ heardUntil) => {
      const agents = Object.values(this.#agents[options.protocol]);
      for (const socket of agents.flatMap((each) => idleSockets(each, options))) {
        if (heardAt(socket) <= heardUntil) socket.destroy();
      }
    };
    return true;
  }

  #optionsFor(url, address, { method, headers }) {
    const secure = url.protocol === "https:";
    const host = url.hostname.replace(/^\[|\]$/g, "");
    return {
      ...(secure && this.#certificates()),
      allowPartialTrustChain: true, // a trusted CA need not be a root
      protocol: url.protocol,
      host: address ?? host,
      port: url.port || (secure ? 443 : 80),
      servername: runtime.net.isIP(host) ? "" : host,
      method,
      path: url.pathname + url.search,
      headers: { Accept: "*/*", "User-Agent": "node", ...headers, Host: url.host },
    };
  }

  // Returns an agent that has an idle connection or may open one, if there is any. A renewal also
  // borrows from other lanes, because a busy event loop takes long to connect. Patient calls and
  // polls share their connections while files are to spare, so that a follower needs only two.
  #choose(agents, lane, options, patient) {
    const hasIdle = (agent) => idleSockets(agent, options).length > 0;
    const ready = (lane === "renewal" ? Object.values(agents) : [agents[lane]]).find(hasIdle);
    if (ready) return ready;
    if (performance.now() < this.#fullUntil[lane]) return undefined;
    const shared = patient && [agents.call, agents.wait].find(hasIdle);
    if (runtime.files.hasRoom(lane, 1)) return shared || agents[lane];
    this.#dialer.closeLeft();
    for (const agent of Object.values(agents)) {
      for (const idle of Object.values(agent.freeSockets)) {
        for (const socket of idle.slice(agent === agents.renewal ? 1 : 0)) socket.destroy();
      }
    }
    if (lane === "renewal") runtime.files.freeSpare();
    if (runtime.files.hasRoom(lane, 1)) return agents[lane];
    if (lane !== "renewal") this.#fullUntil[lane] = performance.now() + FILE_POLL_MS;
    return undefined;
  }

  // The files may be replaced while the program runs. Meanwhile the old contents stay in use.
  #certificates() {
    if (this.#contents && this.#read.elapsedMs < 1000) return this.#contents;
    this.#read = new Stopwatch();
    try {
      const contents = Object.fromEntries(
        this.#files.map(([option, file]) => [option, runtime.fs.readFileSync(file, "utf8")]));
      const known = this.#contents;
      if (known && this.#files.every(([name]) => contents[name] === known[name])) return known;
      runtime.tls.createSecureContext(contents); // does the key fit?
      this.#contents = contents;
    } catch (cause) {
      const detail = `The files for TLS can't be used: ${cause}\nCheck cacert, cert and key.`;
      if (!this.#contents) throw invalid(detail, { cause });
    }
    return this.#contents;
  }
}

async function loadRuntime() {
  const [fs, http, https, net, os, tls, threads, timers] = (await Promise.all([
    import("node:fs"), import("node:http"), import("node:https"), import("node:net"),
    import("node:os"), import("node:tls"), import("node:worker_threads"), import("node:timers"),
  ])).map((module) => module.default);
  runtime ??= { fs, http, https, net, tls, threads, timers, files: new Files(fs, os.devNull) };
}

/** An agent uses the last one first. @param {any} agent @param {object} options */
function idleSockets(agent, options) {
  return agent.freeSockets[agent.getName(options)]?.filter((socket) => !socket.destroyed) ?? [];
}

/**
 * Begins a request on a new connection, which the agent then keeps. node:http has no such option.
 * @param {any} agent @param {object} options @param {(agent: any) => any} begin
 */
function withoutIdle(agent, options, begin) {
  const name = agent.getName(options);
  const idle = agent.freeSockets[name];
  delete agent.freeSockets[name];
  try {
    return begin(agent);
  } finally {
    if (idle) agent.freeSockets[name] = idle;
  }
}

function newAgents(http, dialer) {
  return Object.fromEntries(["renewal", "call", "wait"].map((lane) => {
    const agent = new http.Agent({ keepAlive: true, timeout: 60_000 });
    const connect = agent.createConnection.bind(agent);
    const nameOf = agent.getName.bind(agent);
    agent.getName = (options) => `${options?.address ?? ""} ${nameOf(options)}`;
    // Many requests may have seen the same room. So each looks again once its socket has a file.
    const open = (options, ...rest) => {
      const socket = connect(options, ...rest);
      const check = () =>
        process.nextTick(() => runtime.files.hasRoom(lane, 0) || socket.destroy(noFileError()));
      if (runtime.net.isIP(options.host)) check();
      else socket.once("lookup", check);
      return socket;
    };
    const dial = ({ exchange, ...options }, done) => {
      // nock and MSW call this from an agent of theirs, and need the socket at once.
      const isWrapped = options.agent && options.agent !== agent;
      if (isWrapped || !exchange) return open(options);
      return dialer.connect(agent.getName(options), () => open(options), exchange, done);
    };
    agent.createConnection = Deno ? open : dial;
    return [lane, agent];
  }));
}

// Deno would ask for permission to read the environment and to count files.
function needsFetch() {
  return Bun ? bunNeedsFetch() : RESENDS_SILENTLY || isFetchConfigured();
}

const PROXY_VARIABLES = ["http_proxy", "https_proxy", "all_proxy"];

// Bun's fetch takes a proxy from the environment. Its agents are only tested from version 1.4 on.
function bunNeedsFetch() {
  const isOriginal = /^function fetch\(\) \{\s*\[native code\]/.test(String(fetch)) &&
    "preconnect" in fetch && !("mock" in fetch);
  return !isOriginal || !Bun.semver?.satisfies(Bun.version, ">=1.4") ||
    PROXY_VARIABLES.some((name) => process.env[name] || process.env[name.toUpperCase()]);
}

const DISPATCHER = Symbol.for("undici.globalDispatcher.2");
const plainDispatchers = new WeakMap();

// Reports whether the program has replaced fetch, or given it a proxy, certificates or a mock.
// Node.js has no way to ask. So whatever is unfamiliar counts, and no proxy is ever bypassed.
function isFetchConfigured() {
  if (!/lazyUndici|internal\/deps\/undici/.test(String(globalThis.fetch))) return true;
  const dispatcher = globalThis[DISPATCHER];
  if (!dispatcher) return false;
  if (!plainDispatchers.has(dispatcher)) plainDispatchers.set(dispatcher, isPlain(dispatcher));
  return !plainDispatchers.get(dispatcher);
}

// Reports whether a dispatcher is like an Agent of undici that was made without options.
function isPlain(dispatcher) {
  const fields = Object.getOwnPropertySymbols(dispatcher);
  const [options, factory] = ["options", "factory"].map((name) =>
    fields.find(({ description }) => description === name));
  if (dispatcher.constructor?.name !== "Agent" || !options || !factory) return false;
  const plain = new dispatcher.constructor();
  return dispatcher.dispatch === plain.dispatch && dispatcher[factory] === plain[factory] &&
    Object.entries(dispatcher[options]).every(([name, value]) => value === plain[options][name]);
}
