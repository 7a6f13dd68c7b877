// Turns the counters of the nodes into rates and latencies. Only the page keeps a history.

export const KEPT_MS = 300_000;

// Two answers further apart than this say too little about the time between them.
const MAX_STEP_MS = 10_000;

export class Traffic {
  // Oldest first. A point with only a time is a gap.
  points = [];
  #last = null;

  // add takes the members of one answer, and the time at which it came.
  add(members, at) {
    const now = new Map(members.filter((m) => m.traffic).map((m) => [m.serverId, m]));
    if (this.#last) {
      const steps = [...now].map(([id, m]) => ratesOf(this.#last.get(id), m)).filter(Boolean);
      this.points.push(steps.length > 0 ? pointOf(steps, at) : { at });
    }
    this.points = this.points.filter((point) => at - point.at <= KEPT_MS);
    this.#last = now;
  }
}

// ratesOf returns what one node did per second between two answers, or null if that is unknown.
function ratesOf(before, after) {
  if (!before || before.status.wallClock.steps !== after.status.wallClock.steps) return null;
  const ms = after.status.wallClock.nowMs - before.status.wallClock.nowMs;
  if (ms <= 0 || ms > MAX_STEP_MS) return null;

  const rates = { boundsMs: after.traffic.boundsMs };
  for (const name of ["reads", "writes", "logWrites", "grants", "refusals"]) {
    const old = [before.traffic[name]].flat();
    rates[name] = [after.traffic[name]].flat().map((n, i) => ((n - old[i]) * 1000) / ms);
    if (rates[name].some((rate) => rate < 0)) return null; // the node has restarted
  }
  return rates;
}

function pointOf(steps, at) {
  const total = (name) => steps.map((step) => step[name]).reduce(addLists);
  const point = { at, grants: total("grants")[0], refusals: total("refusals")[0] };
  for (const name of ["reads", "writes", "logWrites"]) {
    const histogram = total(name);
    point[name] = histogram.at(-1);
    point[`${name}Median`] = quantile(0.5, histogram, steps[0].boundsMs);
    point[`${name}Slow`] = quantile(0.99, histogram, steps[0].boundsMs);
  }
  return point;
}

function addLists(a, b) {
  return a.map((n, i) => n + b[i]);
}

// quantile estimates a quantile of a cumulative histogram. An empty one has none.
function quantile(q, histogram, bounds) {
  const rank = q * histogram.at(-1);
  if (rank === 0) return undefined;
  const i = histogram.findIndex((count) => count >= rank);
  if (i === bounds.length) return bounds.at(-1);
  const low = bounds[i - 1] ?? 0;
  const below = histogram[i - 1] ?? 0;
  return low + ((bounds[i] - low) * (rank - below)) / (histogram[i] - below);
}
