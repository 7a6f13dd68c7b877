// The parts that all pages share. Their styles are in components.css.

import { h } from "./dom.js";
import { duration, moment } from "./format.js";

export function pageHeader(title, description, ...actions) {
  return h("div", { class: "page-header" },
    h("div", h("h1", title), description && h("p", { class: "muted" }, description)),
    h("div", { class: "row" }, actions));
}

/** `tone` is "ok", "warn", "danger" or "accent". */
export function badge(text, tone = "") {
  return h("span", { class: `badge ${tone}` }, text);
}

export function field(label, control) {
  return h("label", { class: "field" }, h("span", label), control);
}

export function filterInput(label, value, onChange) {
  const names = { "aria-label": label, placeholder: label, class: "filter" };
  const oninput = ({ target }) => onChange(target.value);
  return h("input", { type: "search", ...names, autocapitalize: "off", value, oninput });
}

/** Says how long ago something was. Use it only in views that are drawn again and again. */
export function when(at) {
  const ms = Date.now() - Date.parse(at);
  const text = ms < 10_000 ? "just now" : `${duration(ms)} ago`;
  return h("time", { datetime: at, title: moment(at) }, text);
}

export function emptyState(title, text, ...actions) {
  return h("div", { class: "empty" }, h("h2", title), h("p", text), actions);
}

export function errorNotice(error) {
  const unknown = error.outcome === "unknown";
  const title = unknown ? "This may have taken effect" : error.problem?.title;
  const help = { href: `/problems/${encodeURIComponent(error.code)}`, target: "_blank" };
  return h("div", { class: `notice ${unknown ? "warn" : "danger"}`, role: "alert" },
    h("strong", title ?? "That did not work"),
    h("p", error.message),
    unknown && h("p", "Look up the request ", h("code", error.requestId), " before you try again."),
    error.status > 0 && h("a", help, "What to do"));
}

/** Tells users of screen readers about a change. */
export function announce(text) {
  document.getElementById("announcements").textContent = text;
}
