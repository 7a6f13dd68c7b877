// The dialogs that the buttons of advice open. They show advice themselves once they have written,
// so advice.js gets them from the page, and doesn't import them.

import { spreadKey } from "./editor.js";
import { offerAbort, offerEnding } from "./endrollout.js";
import { offerTreeUndo } from "./rollback.js";

/**
 * Returns the context of a page with `actions`. Each resolves when its dialog has closed.
 * @param {object} page
 */
export function withActions(page) {
  const actions = {
    /** @param {string} prefix @param {number[]} only */
    undo: (prefix, only) => offerTreeUndo(context, prefix, only),
    /** @param {string} key */
    spread: (key) => spreadKey(context, key),
    /** @param {{rollout: any, change: any}} status @param {string} action */
    end: (status, action) => offerEnding(context, status, action),
    /** @param {{prefix: string, revision: number}} rollout */
    abort: (rollout) => offerAbort(context, rollout),
  };
  /** @type {any} */
  const context = { ...page, actions };
  return context;
}
