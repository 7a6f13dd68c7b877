// Notices SIGTERM, and leaves its effect as it is. Any listener keeps the signal from ending the
// process, so ours exists only beside one of the program. It runs first and only once, because some
// libraries end the process only if their listener is the last one.

import { Bun, Deno, process } from "./runtime.js";

const HAS_NODE_SIGNALS = Boolean(process?.versions?.node) && !(Bun || Deno);

/** @type {Set<() => void>} */
const sigtermListeners = new Set();

/**
 * Returns a function that stops listening.
 * @param {() => void} listener
 */
export function onSigterm(listener) {
  if (!HAS_NODE_SIGNALS) return () => {};
  if (sigtermListeners.size === 0) {
    if (process.listenerCount("SIGTERM") > 0) process.prependOnceListener("SIGTERM", notifySigterm);
    process.on("newListener", joinSigterm).on("removeListener", leaveSigterm);
  }
  sigtermListeners.add(listener);
  return () => {
    sigtermListeners.delete(listener);
    if (sigtermListeners.size > 0) return;
    process.off("newListener", joinSigterm).off("removeListener", leaveSigterm);
    process.off("SIGTERM", notifySigterm);
  };
}

// A process can have several copies of this module. They must not take each other for the program.
const SIGTERM_OBSERVER = Symbol.for("fencekv.sigtermObserver");
const notifySigterm =
  Object.assign(() => sigtermListeners.forEach((each) => each()), { [SIGTERM_OBSERVER]: true });

/** Runs before a listener is added. @param {unknown} event @param {Function} listener */
function joinSigterm(event, listener) {
  if (event !== "SIGTERM" || SIGTERM_OBSERVER in listener) return;
  if (process.listeners(event).includes(notifySigterm)) return;
  process.prependOnceListener(event, notifySigterm);
}

/** Runs after a listener was removed. @param {unknown} event */
function leaveSigterm(event) {
  if (event !== "SIGTERM") return;
  const isUnhandled = process.listeners(event).every((each) => SIGTERM_OBSERVER in each);
  if (isUnhandled) process.off(event, notifySigterm);
}
