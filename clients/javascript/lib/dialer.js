// Opens the connections of node:http, so that a handshake outlives a request that gives up.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { startTimer, TIMED_OUT, until } from "./time.js";
import { LINGER_MS } from "./traffic.js";

const MAX_LEFT = 8; // handshakes and unused connections that nobody waits for, of one endpoint
const UNUSED_MS = 4000; // a node closes a connection that has had no request for five seconds

/**
 * @typedef {object} Dial A connection that no request has used yet.
 * @property {string} name of its endpoint and certificates
 * @property {any} socket
 * @property {number} endAt when it is closed if nobody waits for it
 * @property {boolean} [ready]
 * @property {DialWaiter} [waiter]
 * @property {() => void} [cancelEnd]
 *
 * @typedef {object} DialWaiter
 * @property {any} exchange
 * @property {(error?: unknown, socket?: any) => void} done
 */

export class Dialer {
  /** @type {Set<Dial>} */
  #dials = new Set(); // the oldest first

  /**
   * Calls done with the first connection that is ready.
   * @param {string} name @param {() => any} open returns a new socket
   * @param {DialWaiter["exchange"]} exchange @param {DialWaiter["done"]} done
   */
  connect(name, open, exchange, done) {
    const left = this.#left(name);
    let dial = left.find(({ ready }) => ready);
    dial ??= left.length === 0 || exchange.mayConnectAgain() ? this.#begin(name, open()) : left[0];
    const waiter = { exchange, done };
    exchange.connecting = true;
    exchange.reached = !dial.socket.connecting;
    dial.waiter = waiter;
    dial.socket.ref();
    if (dial.ready) this.#deliver(dial);
    else exchange.onEnd(() => this.#giveUp(waiter));
  }

  // Frees the files of all that nobody waits for.
  closeLeft() {
    for (const dial of this.#dials) if (!dial.waiter) this.#close(dial);
  }

  /** @param {string} name */
  #left(name) {
    return [...this.#dials].filter((dial) =>
      dial.name === name && !dial.waiter && !dial.socket.destroyed);
  }

  /** @param {string} name @param {any} socket */
  #begin(name, socket) {
    /** @type {Dial} */
    const dial = { name, socket, endAt: performance.now() + LINGER_MS };
    this.#dials.add(dial);
    socket.once("connect", () => {
      if (dial.waiter) dial.waiter.exchange.reached = true;
    });
    socket.once(socket.encrypted ? "secureConnect" : "connect", () => this.#onReady(dial));
    socket.on("error", (/** @type {Error} */ error) => this.#close(dial, error));
    socket.once("close", () => this.#close(dial));
    return dial;
  }

  /** @param {Dial} dial */
  #onReady(dial) {
    dial.ready = true;
    const slower = !dial.waiter &&
      [...this.#dials].find(({ name, waiter }) => name === dial.name && waiter);
    if (slower) {
      dial.waiter = slower.waiter;
      this.#leave(slower);
    }
    if (dial.waiter) this.#deliver(dial);
    else this.#closeAfter(dial, UNUSED_MS);
  }

  /** @param {Dial} dial */
  #deliver(dial) {
    const { exchange, done } = /** @type {DialWaiter} */ (dial.waiter);
    this.#dials.delete(dial);
    dial.cancelEnd?.();
    dial.socket.ref();
    exchange.connecting = false;
    exchange.reached = true;
    done(undefined, dial.socket);
  }

  /** @param {DialWaiter} waiter */
  #giveUp(waiter) {
    for (const dial of this.#dials) {
      if (dial.waiter !== waiter) continue;
      this.#leave(dial);
      waiter.done(new Error(TIMED_OUT));
    }
  }

  // After lost packets, a new dial gets through sooner than an old one. So only a handshake stays.
  /** @param {Dial} dial */
  #leave(dial) {
    dial.waiter = undefined;
    dial.socket.unref();
    if (dial.socket.connecting || this.#left(dial.name).length > MAX_LEFT) this.#close(dial);
    else this.#closeAfter(dial, until(dial.endAt));
  }

  /** @param {Dial} dial @param {number} ms */
  #closeAfter(dial, ms) {
    dial.cancelEnd?.();
    dial.cancelEnd = startTimer(() => this.#close(dial), ms, { unref: true });
  }

  /** @param {Dial} dial @param {Error} [error] */
  #close(dial, error) {
    const wasOurs = this.#dials.delete(dial);
    if (!wasOurs) return;
    dial.cancelEnd?.();
    dial.socket.destroy();
    dial.waiter?.done(error ?? new Error("the connection was closed"));
  }
}
