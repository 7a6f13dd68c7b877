// Places events on the horizontal axis. They can be a millisecond or a week apart, so the
// distance between two of them grows only with the logarithm of the time.

const LEAST_STEP = 26; // pixels, enough for a finger
const LEAST_STRETCH = 4; // pixels for each tenfold of time

// Returns the width of the chart, and a function from an index of the model to pixels.
export function buildScale(events, available) {
  const [left, right] = available < 500 ? [18, 24] : [60, 96];
  const gaps = events.slice(1).map((event, i) =>
    Math.log10(2 + Math.max(0, event.ms - events[i].ms) / 50));
  const total = gaps.reduce((sum, gap) => sum + gap, 0);
  const fixed = left + gaps.length * LEAST_STEP + right;
  const width = Math.max(available, Math.ceil(fixed + total * LEAST_STRETCH));
  const stretch = (width - fixed) / total;
  const places = events.length > 0 ? [0, left] : [0];
  for (const gap of gaps) places.push(places.at(-1) + LEAST_STEP + gap * stretch);
  places.push(width);

  function x(index) {
    const whole = Math.floor(index);
    const [from, to = from] = places.slice(whole + 1);
    return from + (to - from) * (index - whole);
  }
  return { width, x };
}
