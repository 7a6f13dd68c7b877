// Shows how far a write has spread, and the ways out if it fails. The node decides and words that.

import { h, render } from "../../lib/dom.js";
import { poll } from "../../lib/poll.js";
import { forcingAdvice, spreadOffer, undoAdvice } from "./canaries.js";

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
    const path = `/v1/rollouts/${encodeURIComponent(resource)}`;
    const progress = await context.client.read(path, { write: revision });
    if (FINAL.includes(progress.state)) ended.abort();
    if (!Object.hasOwn(STATES, progress.state)) return render(element);
    const [title, tone] = STATES[progress.state];
    const failing = progress.canaries?.filter((canary) => canary.failing) ?? [];
    const isInDoubt = failing.length > 0 || progress.failing > 0;
    const onclick = ({ target }) => target.closest("button, a") && leave();
    return render(element,
      h("div", { class: `notice ${isInDoubt && tone !== "danger" ? "warn" : tone}`, onclick },
        h("strong", title),
        h("p", progress.summary),
        tone === "danger" && waysOut(progress, failing)));
  }

  function waysOut({ state, now, deleted }, failing) {
    const refresh = () => {}; // the page polls by itself
    if (now || failing.length === 0) return null; // no canary holds it back
    const rollback = undoAdvice(context, failing, refresh);
    const canBeRepeated = !resource.endsWith("/") && !deleted;
    if (canBeRepeated) return [rollback, spreadOffer(context, resource, refresh)];
    // The canaries that block a write fail with other writes, which an accept would spread too.
    return [rollback, state === "refused" && forcingAdvice(context, failing, refresh)];
  }

  function onError(error) {
    // The user may not read the keys, or the node is too old to know.
    if (["forbidden", "invalid_request"].includes(error.code)) ended.abort();
    else render(element, h("p", { class: "notice" }, "Its progress is unknown. ", error.message));
  }

  poll(read, { everyMs: 500, signal: ended.signal, onError });
  return element;
}
