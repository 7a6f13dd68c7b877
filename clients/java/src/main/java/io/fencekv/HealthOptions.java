package io.fencekv;

import java.time.Duration;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** A consumer's health check, or null, and the ms within which it must pass for new values. */
record HealthOptions(HealthCheck check, long within) {
  static final HealthOptions NONE = new HealthOptions(null, 60_000);

  HealthOptions withCheck(HealthCheck next) {
    return new HealthOptions(Objects.requireNonNull(next, "check"), within);
  }

  HealthOptions withTime(Duration time) {
    long millis = TimeUnit.MILLISECONDS.convert(time);
    if (millis <= 0) {
      throw new IllegalArgumentException("the time for a health check to pass must be positive");
    }
    return new HealthOptions(check, Math.min(millis, Long.MAX_VALUE / 2)); // it is added to a clock
  }

  /** Returns why no change can count as healthy in time. Spring takes a bare number for ms. */
  Optional<String> findFlaw() {
    if (within > HealthState.DELAY) {
      return Optional.empty();
    }
    return Optional.of("the health check must pass within " + within + " ms, and its first call "
        + "comes after a second. So rollouts will undo every change. Allow more, such as 60s");
  }
}
