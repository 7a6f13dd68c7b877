// The fencing timeline of one resource. Without a resource, it lists those worth a look.

import { h, render } from "../lib/dom.js";
import { pacedBy } from "../lib/poll.js";
import { navigate } from "../lib/router.js";
import { pageHeader } from "../lib/ui.js";
import { HistoryView } from "./timeline/history.js";
import { Overview } from "./timeline/overview.js";
import { Story } from "./timeline/story.js";

export function mount(root, context) {
  const story = new Story(context);
  const body = h("div", { class: "stack" });
  const input = h("input", { "aria-label": "Key or prefix", placeholder: "Key or prefix/" });
  const search = h("form", { class: "row", role: "search", onsubmit }, input, h("button", "Show"));
  const description = "Who held the lock, who wrote, and who came too late.";
  root.append(pageHeader("Timeline", description, search, story.button), story.narration, body);

  let view;
  let query;
  const refresh = context.poll(async () => {
    const asked = query;
    const answer = await view.load(asked);
    if (asked === query) view.show(answer);
  }, pacedBy(1000, 10)); // the node sorts the whole history of a resource for each page
  story.onstep = refresh;
  addEventListener("resize", () => view.resize?.(), { signal: context.signal });

  function onsubmit(event) {
    event.preventDefault();
    navigate("timeline", { resource: input.value.trim() });
  }

  function update(params) {
    const resource = params.get("resource") ?? "";
    query = { before: params.get("before"), until: params.get("until") };
    if (resource !== view?.resource) {
      if (body.contains(document.activeElement)) root.closest("main").focus();
      render(body);
      input.value = resource;
      story.narration.hidden = resource !== story.key;
      view = resource ? new HistoryView(body, context, resource) : new Overview(body, context);
    }
    refresh();
  }

  update(context.params);
  return { update };
}
