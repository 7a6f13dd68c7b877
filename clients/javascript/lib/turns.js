// The brake for registrations that are not listed. client/internal/turns has the reasons.

import { onAbort } from "./time.js";

const MIN_TURNS = 2;
const MAX_TURNS = 128;

// A fault leaves only a few turns, and each response of the store adds one.
export class Turns {
  #limit = MIN_TURNS;
  #running = 0;
  /** @type {Set<() => void>} */
  #waiting = new Set(); // in the order of arrival

  /**
   * Calls `work` when its turn has come, or as soon as `hurry` aborts.
   * @template T @param {AbortSignal} hurry @param {() => Promise<T>} work
   */
  async run(hurry, work) {
    let unlisten = () => {};
    await new Promise((resolve) => {
      const start = () => {
        if (this.#waiting.delete(start)) resolve(this.#running++);
      };
      this.#waiting.add(start);
      unlisten = onAbort(hurry, start);
      this.#startNext();
    });
    unlisten();
    try {
      return await work();
    } finally {
      this.#running--;
      this.#startNext();
    }
  }

  /** @param {boolean} responded */
  record(responded) {
    this.#limit = responded ? Math.min(this.#limit + 1, MAX_TURNS) : MIN_TURNS;
    this.#startNext();
  }

  #startNext() {
    for (const start of this.#waiting) {
      if (this.#running >= this.#limit) return;
      start();
    }
  }
}
