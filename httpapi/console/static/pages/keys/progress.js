// Shows how far a write has spread, and the ways out if it fails. The node decides and words that.

import { h, render } from "../../lib/dom.js";
import { poll } from "../../lib/poll.js";
import { apiPath } from "../../lib/router.js";
import { adviceLines } from "./advice.js";

const STATES = {
  spreading: ["It is on its way to the consumers", "accent"],
  arrived: ["It has arrived", "ok"],
  refused: ["It has failed at its canary", "danger"],
  blocked: ["It can't reach all consumers", "danger"],
};
const FINAL = ["unwatched", "arrived", "refused"];

/**
 * Returns an element that follows a write until the controller `ended` aborts. It stays empty if no
 * consumer uses the keys. `leave` is called when the user chooses a way out.
 */
export function progressView(context, { resource, revision }, ended, leave) {
  const element = h("div", { role: "status", "data-key": "progress" });

  async function read() {
    const path = apiPath("rollouts", resource);
    const progress = await context.client.read(path, { write: revision });
    if (FINAL.includes(progress.state)) ended.abort();
    if (!Object.hasOwn(STATES, progress.state)) return render(element);
    const [title, tone] = STATES[progress.state];
    const isInDoubt = progress.failing > 0 || progress.canaries?.some(({ failing }) => failing);
    const onclick = ({ target }) => target.closest("button, a") && leave();
    return render(element,
      h("div", { class: `notice ${isInDoubt && tone !== "danger" ? "warn" : tone}`, onclick },
        h("strong", title),
        h("p", progress.summary),
        adviceLines(context, progress.advice ?? [], () => {}))); // the page polls by itself
  }

  function onError(error) {
    // The user may not read the keys, or the node is too old to know.
    if (["forbidden", "invalid_request"].includes(error.code)) ended.abort();
    else render(element, h("p", { class: "notice" }, "Its progress is unknown. ", error.message));
  }

  poll(read, { everyMs: 500, signal: ended.signal, onError });
  return element;
}
