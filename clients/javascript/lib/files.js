// Shares the process's limit of open files, so that a renewal always gets a connection.

/** @typedef {"renewal" | "call" | "wait"} Lane Requests that share connections. */

// The files that a lane leaves to others. With any number of waits for locks and events, a holder
// must still be able to write and release.
const FILES_LEFT = { renewal: 0, call: 12, wait: 24 };
const SPARE_FILES = 8; // for the copies of a renewal, and the lookup of a name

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

/** Reports whether an attempt has failed for lack of a file, which says nothing about its node. */
export function lacksFile(/** @type {any} */ error) {
  return error.cause?.code === "EMFILE";
}

export function noFileError() {
  return Object.assign(new Error("too many open files"), { code: "EMFILE", syscall: "connect" });
}
