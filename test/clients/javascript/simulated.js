// Replaces the clock, the sockets and the resolver of this process. The pools of node:http stay.

import dns from "node:dns";
import http from "node:http";
import https from "node:https";
import { Duplex } from "node:stream";
import { setImmediate } from "node:timers/promises";

/**
 * @typedef {{socket: Socket, path: string}} Arrival
 * @typedef {{afterMs: number, fromProxy?: boolean}} Reply
 */

const GRANT = { resource: "k", leaseId: "lease", token: 1, ttlMs: 5000, remainingMs: 5000 };

let now = 0;
const timers = new Set();
Date.now = performance.now = () => now;
Object.assign(globalThis, {
  setTimeout(/** @type {() => void} */ run, /** @type {number} */ ms) {
    const timer = { run, at: now + Math.ceil(ms) };
    timers.add(timer);
    return timer;
  },
  clearTimeout: (/** @type {object} */ timer) => timers.delete(timer),
});

/** Lets time pass. @param {number} ms */
export async function pass(ms) {
  let isOver = false;
  setTimeout(() => (isOver = true), ms);
  for (;;) {
    for (let turns = 0; turns < 3; turns++) await setImmediate();
    if (isOver) return;
    const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a));
    timers.delete(next);
    now = next.at;
    next.run();
  }
}

// A new one ends the work of all earlier clients.
export class Network {
  /** @type {Socket[]} */
  sockets = [];
  /** @type {Arrival[]} */
  arrivals = [];
  /** @type {(arrival: Arrival) => Reply} */
  reply = () => ({ afterMs: 10 });
  /** @type {{afterMs: number, address?: string, others?: string[], code?: string}} */
  record = { afterMs: 1, address: "127.0.0.1" };
  lookups = 0;

  constructor() {
    timers.clear();
    for (const { Agent } of [http, https]) {
      Agent.prototype.createConnection = (options) => new Socket(this, options);
    }
    dns.lookup = (_name, _options, done) => {
      const { afterMs, address, others = [], code } = this.record;
      const error = code && Object.assign(new Error(code), { code, syscall: "getaddrinfo" });
      this.lookups++;
      const found = [address, ...others].map((each) => ({ address: each, family: 4 }));
      setTimeout(() => done(error, found), afterMs);
    };
  }

  /** @returns {any[]} */
  get open() {
    return this.sockets.filter((/** @type {any} */ socket) => !socket.destroyed);
  }

  // Makes the open connections lose all requests.
  forget() {
    for (const socket of this.sockets) socket.isForgotten = true;
  }
}

class Socket extends Duplex {
  connecting = true;
  isForgotten = false;
  peer = "";

  /** @param {Network} network @param {any} options */
  constructor(network, { host, lookup }) {
    super();
    this.network = network;
    const connect = (/** @type {Error | null} */ error, /** @type {string} */ address) => {
      if (error) this.destroy(error);
      if (this.destroyed) return;
      this.peer = address;
      this.connecting = false;
      network.sockets.push(this);
      this.emit("connect");
    };
    if (host.endsWith(".test")) (lookup ?? dns.lookup)(host, {}, connect);
    else setTimeout(() => connect(null, host), 1);
  }

  /** @param {object} chunk @param {string} _encoding @param {() => void} done */
  _write(chunk, _encoding, done) {
    done();
    const [, path] = String(chunk).match(/^[A-Z]+ (\S+) HTTP/) ?? [];
    if (!path || this.isForgotten) return;
    const arrival = { socket: this, path };
    this.network.arrivals.push(arrival);
    const { afterMs, fromProxy } = this.network.reply(arrival);
    const body = JSON.stringify(GRANT);
    const head = fromProxy ? "502 Bad Gateway" : "200 OK\r\nFencekv-Node: n1\r\nFence-Store: s";
    const response = `HTTP/1.1 ${head}\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
    setTimeout(() => this.push(response), afterMs);
  }

  _read() {}
  ref() {}
  unref() {}
  setKeepAlive() {}
  setTimeout() {}
}
