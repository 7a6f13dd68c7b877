// Shares the process's limit of open files, so that a renewal always gets a connection.

import { onAbort, sleep } from "./time.js";

/** @typedef {"renewal" | "call" | "wait"} Lane Requests that share connections. */

// The files that a lane leaves to others. With any number of waits for locks and events, a holder
// must still be able to write and release.
const FILES_LEFT = { renewal: 0, call: 12, wait: 24 };
const SPARE_FILES = 8; // for the copies of a renewal, and the lookup of a name
export const FILE_POLL_MS = 250; // between two looks for a free file
const MAX_FILE_WAIT_MS = 600_000; // timers have a limit

export class Files {
  #fs;
  #devNull;
  /** @type {number[]} */
  #spares = [];

  /** @param {any} fs @param {string} devNull */
  constructor(fs, devNull) {
    this.#fs = fs;
    this.#devNull = devNull;
  }

  /**
   * Reports whether a lane may open so many more. Node.js has no cheap way to ask, so this tries.
   * @param {Lane} lane @param {number} more
   */
  hasRoom(lane, more) {
    const files = [];
    const enough = this.#fill(files, FILES_LEFT[lane] + more);
    for (const file of files) this.#fs.closeSync(file);
    return enough;
  }

  // Holds a few files, because the rest of the program knows nothing of lanes.
  keepSpares() {
    this.#fill(this.#spares, SPARE_FILES);
  }

  freeSpare() {
    if (this.#spares.length > 0) this.#fs.closeSync(this.#spares.pop());
  }

  /** @param {number[]} files @param {number} count */
  #fill(files, count) {
    try {
      while (files.length < count) files.push(this.#fs.openSync(this.#devNull, "r"));
      return true;
    } catch (/** @type {any} */ error) {
      return error.code !== "EMFILE";
    }
  }
}

// The waits for locks that have found no file. One timer looks for all of them, because hundreds
// of retries would keep the event loop from renewing leases. A watch must retry, to call onRetry.
export class FileWaiters {
  /** @type {() => unknown} */
  canConnect = () => true;
  /** @type {Set<AbortController>} */
  #waiters = new Set();
  #timer;

  /**
   * Returns when the next attempt may get a connection, or after ms.
   * @param {number} ms @param {AbortSignal} [signal]
   */
  async rest(ms, signal) {
    if (this.#waiters.size === 0 && this.canConnect()) return;
    const woken = new AbortController();
    const unlisten = onAbort(signal, () => woken.abort());
    if (this.#waiters.add(woken).size === 1) this.#keepLooking();
    await sleep(Math.min(ms, MAX_FILE_WAIT_MS), woken.signal);
    unlisten();
    this.#waiters.delete(woken);
    if (this.#waiters.size === 0) clearInterval(this.#timer);
  }

  // Often just one file is free. So wake the oldest, and twice as many each time that room is left.
  #keepLooking() {
    let count = 0;
    this.#timer = setInterval(() => {
      count = this.canConnect() ? 2 * count || 1 : 0;
      for (const each of [...this.#waiters].slice(0, count)) each.abort();
    }, FILE_POLL_MS);
  }
}

/** Reports whether an attempt has failed for lack of a file, which says nothing about its node. */
export function lacksFile(/** @type {any} */ error) {
  return error.cause?.code === "EMFILE";
}

export function noFileError() {
  return Object.assign(new Error("too many open files"), { code: "EMFILE", syscall: "connect" });
}
