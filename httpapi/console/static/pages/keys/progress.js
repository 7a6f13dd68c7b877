// Shows how far a write has spread, and the ways out if it fails. The node decides and words that.

import { h, render } from "../../lib/dom.js";
import { poll } from "../../lib/poll.js";
import { apiPath } from "../../lib/router.js";
import { adviceLines } from "./advice.js";

// The titles and tones of the states, and of the reasons for "blocked".
const HEADLINES = {
  spreading: ["It is on its way to the consumers", "accent"],
  arrived: ["It has arrived", "ok"],
  refused: ["It has failed at its canary", "danger"],
  blocked: ["It can't reach some consumers", "danger"],
  silent: ["No consumer confirms it", "danger"],
  overridden: ["No consumer uses it", "danger"],
  replaced: ["It was replaced", "warn"],
};

/**
 * Returns an element that follows a write until the controller `ended` aborts. It stays empty if no
 * consumer uses the keys. `leave` is called when the user chooses a way out.
 */
export function progressView(context, { resource, revision }, ended, leave) {
  const element = h("div", { role: "status", "data-key": "progress" });
  let everyMs = 500;

  async function read() {
    const path = apiPath("rollouts", resource);
    const progress = await context.client.read(path, { write: revision });
    // Anything else can change while the dialog is open, if only because somebody rolls it back.
    if (progress.state === "unwatched" || progress.reason === "replaced") ended.abort();
    everyMs = progress.state === "spreading" ? 500 : 2000;
    if (!Object.hasOwn(HEADLINES, progress.state)) return render(element);
    const [title, tone] = headlineOf(progress);
    const isInDoubt = progress.failing > 0 || progress.canaries?.some(({ failing }) => failing);
    const onclick = ({ target }) => target.closest("button, a") && leave();
    return render(element,
      h("div", { class: `notice ${isInDoubt && tone !== "danger" ? "warn" : tone}`, onclick },
        h("strong", title),
        h("p", progress.summary),
        adviceLines(context, progress.advice ?? [], () => {}))); // the page polls by itself
  }

  function onError(error) {
    // The user may not read the keys, or the node can't follow that write.
    if (["forbidden", "invalid_request"].includes(error.code)) ended.abort();
    else render(element, h("p", { class: "notice" }, "Its progress is unknown. ", error.message));
  }

  poll(read, { everyMs: () => everyMs, signal: ended.signal, onError });
  return element;
}

/** @param {{state: string, reason?: string, silent?: number, overridden?: number}} progress */
function headlineOf({ state, reason = "", silent, overridden }) {
  if (state === "arrived" && silent) return ["Some consumers may lack it", "warn"];
  if (state === "arrived" && overridden) return ["Some consumers don't use it", "warn"];
  return HEADLINES[reason] ?? HEADLINES[state];
}
