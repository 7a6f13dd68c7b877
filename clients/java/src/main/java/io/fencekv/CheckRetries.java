package io.fencekv;

import java.util.Optional;

/**
 * Says when a {@link LiveConfig} repeats a failed check, and when rollouts hear of the failure.
 * client/DESIGN.md has the rules, which all clients share. One thread uses it at a time.
 */
final class CheckRetries {
  private final Platform platform;
  private final long limit;
  private final Backoff pauses = new Backoff(500, 30_000);
  private boolean scheduled;
  private long due;
  private Failed first; // that rollouts have not heard of, or null
  private long deadline; // for first

  CheckRetries(Platform platform, long limit) {
    this.platform = platform;
    this.limit = limit;
  }

  /** Plans the next check. isNew is false if the same document has failed just before. */
  void schedule(Failed failed, boolean isNew) {
    if (limit == 0) {
      return;
    }
    long now = platform.monotonic();
    if (isNew) {
      pauses.reset();
    }
    if (isNew && first == null) {
      first = failed;
      deadline = now + limit;
    }
    scheduled = true;
    due = now + pauses.next();
    if (delaysRefusal()) {
      due = Math.min(due, deadline);
    }
  }

  boolean isScheduled() {
    return scheduled;
  }

  void cancel() {
    scheduled = false;
  }

  /** Reports whether a check has failed, and still has time to succeed. */
  boolean delaysRefusal() {
    return scheduled && first != null && platform.monotonic() < deadline;
  }

  /** Returns the first failure that rollouts have not heard of, and forgets it. */
  Optional<Failed> takeFirst() {
    Optional<Failed> taken = Optional.ofNullable(first);
    first = null;
    return taken;
  }

  /** Returns the time until the next check, which is endless if there is none. */
  long untilDue() {
    return scheduled ? Math.max(due - platform.monotonic(), 0) : Long.MAX_VALUE;
  }

  record Failed(ConfigSource.Answer answer, String reason) {}
}
