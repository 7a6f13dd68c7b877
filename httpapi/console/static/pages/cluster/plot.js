// Draws values over time. Only the lines are SVG, so the text keeps its size on every screen.

import { h, svg } from "../../lib/dom.js";
import { count, duration } from "../../lib/format.js";
import { KEPT_MS } from "./traffic.js";

const SPANS_MS = [30_000, 60_000, 120_000, KEPT_MS];

/** Draws `lines`, which are [field of a point, label, tone]. */
export function plot({ title, unit, lines }, points, now) {
  const spanMs = SPANS_MS.find((ms) => ms >= now - (points[0]?.at ?? now)) ?? KEPT_MS;
  const values = lines.flatMap(([name]) => points.map((p) => p[name])).filter(Number.isFinite);
  const highest = Math.max(0, ...values);
  const top = roundUp(highest || 1);
  const place = (at, value) => `${100 - (100 * (now - at)) / spanMs} ${100 - (100 * value) / top}`;
  const summary = values.length > 0
    ? `At most ${short(highest)} ${unit} in the last ${duration(spanMs)}`
    : "Nothing measured yet";

  return h("section", { class: "card padded plot", "data-key": title },
    h("div", { class: "row spread" }, h("h3", title), h("span", { class: "muted small" }, unit)),
    h("dl", lines.map(([name, label, tone]) =>
      h("div", { class: tone }, h("dt", label), h("dd", short(points.at(-1)?.[name]))))),
    h("div", { class: "plot-area muted small", role: "img", "aria-label": summary },
      h("div", { class: "plot-values" }, [top, top / 2, 0].map((n) => h("span", short(n)))),
      svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": true },
        svg("path", { class: "plot-grid", d: "M0 0H100M0 50H100M0 100H100" }),
        lines.map(([name, , tone]) => svg("path", { class: tone, d: trace(points, name, place) }))),
      values.length === 0 && h("p", summary),
      h("div", { class: "plot-times" }, h("span", `${duration(spanMs)} ago`), h("span", "now"))));
}

// The line breaks where nothing was measured. A single value between two gaps is a dot.
function trace(points, name, place) {
  const steps = points.map((point, i) => {
    if (point[name] === undefined) return "";
    const to = place(point.at, point[name]);
    return points[i - 1]?.[name] === undefined ? `M${to}h0` : `L${to}`;
  });
  return steps.join("");
}

function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}

function short(value) {
  if (value === undefined) return "–";
  return count(value >= 10 ? Math.round(value) : Number(value.toPrecision(2)));
}
