// The first page: what needs attention, and what has changed.

import { h, render } from "../lib/dom.js";
import { count, plural, time } from "../lib/format.js";
import { pacedBy } from "../lib/poll.js";
import { badge, pageHeader } from "../lib/ui.js";
import { withActions } from "./keys/actions.js";
import { checksFor } from "./overview/checks.js";
import { recentChanges } from "./overview/recent.js";

const MAX_UNFOLDED = 8;

// The headings of the findings that are no problems.
const SECTIONS = { running: "Rolling out", ended: "Ended in the last day" };

// How far a check got. Only "complete" allows the page to say that nothing is wrong.
const PROGRESS = {
  pending: ["Checking…", ""],
  failed: ["Unknown", "warn"],
  denied: ["Not checked", ""],
  partial: ["Partly checked", ""],
  complete: ["OK", "ok"],
};

export function mount(root, page) {
  const context = withActions(page);
  const view = h("div", { class: "stack" });
  const recent = recentChanges(context);
  const unfolded = new Set(); // the lists whose further findings the user has opened
  const checks = checksFor(context, refresh).map((check) =>
    ({ ...check, progress: "pending", findings: /** @type {any[]} */ ([]), text: "", at: 0 }));
  const polls = checks.map((check) => context.poll(() => run(check), pacedBy(check.everyMs, 10)));
  const header = pageHeader("Overview", "What needs attention, and what has changed.",
    h("button", { onclick: refresh }, "Refresh"));
  root.append(header, view, recent.element);
  document.addEventListener("visibilitychange", forget, { signal: context.signal });
  draw();

  // A hidden tab doesn't poll, so its results can be hours old.
  function forget() {
    for (const check of checks) check.progress = "pending";
    draw();
  }

  function refresh() {
    for (const poll of [...polls, recent.refresh]) poll();
  }

  async function run(check) {
    try {
      Object.assign(check, await check.read());
    } catch (/** @type {any} */ error) {
      // The findings stay, because nothing shows that they are over.
      Object.assign(check, { progress: "failed", text: error.message });
      if (!error.code) throw error;
    } finally {
      draw();
    }
  }

  function draw() {
    const findings = checks.flatMap((check) => check.findings);
    const problems = ["danger", "warn"].flatMap((tone) =>
      findings.filter((finding) => isProblem(finding) && finding.tone === tone));
    const [title, tone] = verdict(problems, checks);
    render(view,
      h("section", { class: "card attention", "data-key": "attention" },
        h("h2", { class: `verdict padded ${tone}`, role: "status" }, title),
        findingList("attention", problems),
        h("ul", { class: "checks", "data-key": "checks" }, checks.map(checkItem))),
      Object.entries(SECTIONS).map(([section, heading]) => {
        const own = findings.filter((finding) => finding.section === section);
        return own.length > 0 && h("section", { class: "card", "data-key": section },
          h("h2", { class: "padded" }, heading), findingList(section, own));
      }));
  }

  // Each poll draws the page, so hundreds of findings are built only if somebody looks at them.
  function findingList(name, findings) {
    const list = (some) => h("ul", { class: "findings" }, some.map(findingItem));
    const folded = findings.slice(MAX_UNFOLDED);
    const ontoggle = ({ currentTarget }) => {
      if (currentTarget.open) unfolded.add(name);
      else unfolded.delete(name);
      draw();
    };
    if (folded.length === 0) unfolded.delete(name);
    return [
      list(findings.slice(0, MAX_UNFOLDED)),
      folded.length > 0 && h("details", { ontoggle },
        h("summary", { class: "padded" }, `${count(folded.length)} more`),
        unfolded.has(name) && list(folded)),
    ];
  }
}

function isProblem({ section }) {
  return !section;
}

function verdict(problems, checks) {
  const some = (progress) => checks.some((check) => check.progress === progress);
  if (problems.length > 0) {
    const several = `${count(problems.length)} things need attention`;
    return [problems.length > 1 ? several : "1 thing needs attention", problems[0].tone];
  }
  const isInDoubt = ({ section, tone }) => section === "running" && tone === "warn";
  if (checks.some(({ findings }) => findings.some(isInDoubt))) {
    return ["A change has not passed its health check yet", "warn"];
  }
  if (some("failed")) return ["Not everything could be checked", "warn"];
  if (some("pending")) return ["Checking…", ""];
  if (some("denied") || some("partial")) return ["No problem in the part that was checked", ""];
  return ["Nothing needs attention", "ok"];
}

function checkItem({ name, progress, findings, text, at }) {
  const problems = findings.filter(isProblem);
  const tone = problems.some((problem) => problem.tone === "danger") ? "danger" : "warn";
  const found = problems.length > 0 && progress !== "failed";
  return h("li", { "data-key": name },
    h("div", { class: "row" }, h("h3", name),
      found ? badge(plural(problems.length, "problem"), tone) : badge(...PROGRESS[progress])),
    h("p", { class: "muted small" }, text, at > 0 && [h("br"), `Checked at ${time(at)}`]));
}

function findingItem({ id, tone, label, title, link, details, actions }) {
  return h("li", { "data-key": id },
    badge(label, tone),
    h("div", h("h3", link ? h("a", { href: link }, title) : title), details()),
    h("div", { class: "row" }, actions?.()));
}
