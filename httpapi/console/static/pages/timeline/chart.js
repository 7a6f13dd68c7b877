// Draws the model as SVG. Keyboards and screen readers use the list of events instead.

import { svg } from "../../lib/dom.js";
import { clock, day, duration, shortNumber } from "../../lib/format.js";
import { buildScale } from "./scale.js";
import { RECORDS, caption } from "./words.js";

const AXIS = 34; // heights in pixels, as in timeline.css
const LANE = 68;
const BAR = 22;
const LETTER = 6.8; // a generous average width

const CROSS = "M-3.5-3.5l7 7m0-7l-7 7";
const SYMBOLS = {
  granted: "M-1.5-3.5l3.5 3.5-3.5 3.5",
  written: "M-4 0l3 3 5-6",
  released: "M-2.5-2.5h5v5h-5z",
  expired: "M0-4.5v4.5l3 2",
  cleared: "M-4 0h8",
  late: CROSS,
  refused: CROSS,
};
const ADMINISTRATION = "M0-4v4.5m0 3.5v.1";
// If captions would overlap, the one that comes later in this list wins.
const IMPORTANCE = ["expired", "granted", "revoked", "restored", "late"];

function symbol(kind) {
  return [svg("circle", { r: 9 }), svg("path", { d: SYMBOLS[kind] ?? ADMINISTRATION })];
}

export function icon(kind) {
  const attributes = { class: `tl-icon tl-${kind}`, viewBox: "-10 -10 20 20", "aria-hidden": true };
  return svg("svg", attributes, ...symbol(kind));
}

export function drawChart(model, available, selected) {
  return new Chart(model, available).draw(selected);
}

class Chart {
  #labels = [];

  constructor(model, available) {
    const { width, x } = buildScale(model.events, available);
    Object.assign(this, { model, width, x, height: AXIS + LANE * (model.lanes.length + 1) + 28 });
    this.root = svg("svg", { width, height: this.height, "aria-hidden": true });
    this.storeY = this.y(undefined);
  }

  draw(selected) {
    const { lanes, events } = this.model;
    this.drawForgotten();
    this.drawAxis();
    for (const lane of lanes) this.drawLane(lane);
    this.drawStore();
    for (const event of events) this.drawPath(event);
    const rank = (event) => IMPORTANCE.indexOf(event.kind);
    for (const event of events.toSorted((a, b) => rank(b) - rank(a))) {
      this.drawEvent(event, event === selected);
    }
    this.root.append(...this.#labels.map((label) => label.element));
    return this.root;
  }

  drawForgotten() {
    const { forgotten } = this.model;
    if (!forgotten) return;
    const width = this.x(forgotten.to);
    const pattern = { width: 8, height: 8, patternUnits: "userSpaceOnUse" };
    this.add("pattern", { id: "tl-hatch", patternTransform: "rotate(45)", ...pattern },
      svg("path", { class: "tl-rule", d: "M4 0v8" }));
    this.add("rect", { class: "tl-forgotten", fill: "url(#tl-hatch)", y: AXIS, width, height: "100%" });
    const records = forgotten.records.map((record) => RECORDS[record]).join(", ");
    const text = `← ${records} may be missing`;
    this.label(text, width - (text.length * LETTER) / 2, this.height - 10, "tl-faint");
  }

  drawAxis() {
    const { events, live } = this.model;
    if (live) this.label("now", this.width - 24, 21, "tl-faint");
    events.forEach((event, i) => {
      const before = events[i - 1];
      const newDay = day(before?.at ?? Date.now()) !== day(event.at);
      const text = (newDay ? `${day(event.at)}, ` : "") + clock(event.at);
      if (this.label(text, this.x(i), 21, "tl-faint")) {
        this.add("path", { class: "tl-tick", d: `M${this.x(i)} ${AXIS - 6}v6` });
      }
      if (before && event.ms - before.ms >= 60_000) {
        this.add("path", { class: "tl-tick", d: `M${this.x(i - 0.5)} ${AXIS - 5}l-4 10m5 0l4-10` });
        const gap = `${duration(event.ms - before.ms)} later`;
        this.label(gap, this.x(i - 0.5), this.height - 10, "tl-faint");
      }
    });
  }

  drawLane(lane) {
    const y = this.y(lane);
    this.rule(y);
    for (const lease of lane.leases) {
      this.bar(lease, y, "tl-lease");
      if (this.model.events[lease.from]?.kind !== "granted") {
        this.label(`holds token ${shortNumber(lease.token)}`, this.x(lease.from), y - 18, "tl-faint");
      }
    }
    for (const { from, to, ms } of lane.silences) {
      this.add("path", { class: "tl-silence", d: `M${this.x(from)} ${y}H${this.x(to)}` });
      this.label(`silent for ${duration(ms)}`, this.x(to) - 62, y + 19, "tl-expired");
    }
  }

  drawStore() {
    this.rule(this.storeY);
    if (this.model.fences.length === 0 && this.model.resource.endsWith("/")) {
      this.label("open a single lock to see its fence", this.width, this.storeY + 4, "tl-faint");
    }
    for (const fence of this.model.fences) {
      const width = this.bar(fence, this.storeY, "tl-fence");
      const token = shortNumber(fence.token);
      const text = [`refuses tokens below ${token}`, `fence at ${token}`, token]
        .find((choice) => choice.length * LETTER + 18 < width);
      if (text) this.add("text", { x: this.x(fence.from) + 13, y: this.storeY + 4 }, text);
    }
  }

  // Draws the way of a request to the store. A restore crosses all lanes.
  drawPath({ kind, index, lane }) {
    const [x, top] = [this.x(index), this.storeY - BAR / 2];
    const stopped = `M${x} ${this.y(lane)}V${top - 3}m-9 0h18`;
    const d = {
      written: `M${x} ${this.y(lane)}V${top - 1}m-4-6l4 6 4-6`,
      late: stopped,
      refused: stopped,
      restored: `M${x} ${AXIS}V${top}`,
    }[kind];
    if (d) this.add("path", { class: `tl-path tl-${kind}`, d });
  }

  drawEvent(event, selected) {
    const [x, y, tone] = [this.x(event.index), this.y(event.lane), `tl-${event.kind}`];
    const place = { transform: `translate(${x} ${y})`, "data-position": event.position };
    this.add("g", { class: `tl-mark ${tone} ${selected ? "tl-selected" : ""}`, ...place },
      svg("title", {}, caption(event)),
      svg("circle", { class: "tl-ring", r: 13 }),
      ...symbol(event.kind));
    this.label(caption(event), x, y - 18, tone);
    const verdict = { written: "accepted", late: "refused", refused: "refused" }[event.kind];
    if (verdict) this.label(verdict, x, this.storeY + 28, tone);
  }

  // Returns the middle of the bars in a lane. Without a lane it is that of the store.
  y(lane) {
    const { lanes } = this.model;
    return AXIS + LANE * (lane ? lanes.indexOf(lane) : lanes.length) + 40;
  }

  rule(y) {
    this.add("path", { class: "tl-rule", d: `M0 ${y - 39.5}H${this.width}` });
  }

  bar({ from, to }, y, name) {
    const x = this.x(from);
    const open = to === this.model.events.length; // then it runs off the edge
    const width = Math.max(0, this.x(to) - x + (open ? 6 : -2));
    this.add("rect", { class: name, x, y: y - BAR / 2, width, height: BAR, rx: 5 });
    return width;
  }

  // Adds a text unless it would overlap an earlier one, and reports whether it did.
  label(text, wanted, y, name) {
    const half = (text.length * LETTER) / 2 + 3;
    const x = Math.max(half, Math.min(wanted, this.width - half));
    const overlaps = (other) =>
      Math.abs(other.y - y) < 14 && Math.abs(other.x - x) < other.half + half;
    if (this.#labels.some(overlaps)) return false;
    const element = svg("text", { class: `tl-label ${name}`, x, y }, text);
    this.#labels.push({ x, y, half, element });
    return true;
  }

  add(tag, attributes, ...children) {
    this.root.append(svg(tag, attributes, ...children));
  }
}
