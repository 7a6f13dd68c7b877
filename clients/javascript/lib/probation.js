// Delays the pass of a canary that has no health check, as in client/report_probation.go.

/* eslint-disable no-dupe-class-members */ // it takes all private methods for one
import { HEALTH_DELAY_MS } from "./health.js";
import { startTimer } from "./time.js";

// A canary's first healthy report releases its values to all other instances. So it comes a second
// late, and a value that kills the process at once never gets one.
export class Probation {
  #onEnd;
  /** @type {"none" | "running" | "over"} it is over until the pass has been reported */
  #phase = "none";
  #said;
  #accepted = 0; // how often the program has accepted values
  #cancelTimer = () => {};

  /** @param {() => void} onEnd is called when a pass is due that was held back */
  constructor(onEnd) {
    this.#onEnd = onEnd;
  }

  get isRunning() {
    return this.#phase === "running";
  }

  // A short job passes with its first values. After a change, those may have caused the exit.
  get passesAtExit() {
    return this.#accepted === 1;
  }

  /** Takes the state that the program says. @param {string} said @param {boolean} isCanary */
  note(said, isCanary) {
    const accepts = said === "healthy" && this.#said !== "healthy";
    this.#said = said;
    if (said === "refused") this.cancel();
    if (!accepts) return;
    this.#accepted++;
    if (!isCanary || this.#phase === "over") {
      this.cancel();
    } else if (this.#phase === "none") { // if further values extended it, it might never end
      this.#phase = "running";
      this.#cancelTimer = startTimer(() => this.#end(), HEALTH_DELAY_MS, { unref: true });
    }
  }

  cancel() {
    this.#cancelTimer();
    this.#phase = "none";
  }

  #end() {
    this.#phase = this.#said === "healthy" ? "none" : "over";
    if (this.#said === "healthy") this.#onEnd();
  }
}
