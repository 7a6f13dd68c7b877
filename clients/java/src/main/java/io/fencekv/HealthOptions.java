package io.fencekv;

import java.time.Duration;
import java.util.Objects;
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
}
