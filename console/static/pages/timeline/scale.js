// Places events on the horizontal axis. They can be a millisecond or a week apart, so the
// distance between two of them grows only with the logarithm of the time.

const LEAST_STEP = 26; // pixels, enough for a finger
const LEFT = 28;
const RIGHT = 96;

// Returns the width of the chart, and a function from an index of the model to pixels.
export function buildScale(events, available) {
  const steps = events.slice(1).map((event, i) => {
    const ms = Math.max(0, event.ms - events[i].ms);
    return LEAST_STEP + 18 * Math.log10(1 + ms / 50);
  });
  const needed = steps.reduce((sum, step) => sum + step, 0);
  const width = Math.max(available, Math.ceil(LEFT + needed + RIGHT));
  const stretch = (width - LEFT - RIGHT) / needed;
  const places = events.length > 0 ? [0, LEFT] : [0];
  for (const step of steps) places.push(places.at(-1) + step * stretch);
  places.push(width);

  function x(index) {
    const whole = Math.floor(index);
    const [from, to = from] = places.slice(whole + 1);
    return from + (to - from) * (index - whole);
  }
  return { width, x };
}
