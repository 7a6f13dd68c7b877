package io.fencekv;

import java.util.Objects;

/** Fails a {@link HealthCheck} with a reason for the report. */
public final class UnhealthyException extends Exception {
  private static final long serialVersionUID = 1;

  /** The reason is stored unmasked and appears in the logs of pipelines, so quote no secret. */
  public UnhealthyException(String reason) {
    super(Objects.requireNonNull(reason, "reason"));
  }
}
