package io.fencekv;

import java.util.Optional;

/** A lasting problem of work in the background. It is logged when it begins or changes its kind. */
final class Trouble {
  private final String effect;
  private volatile FencekvException current;
  private volatile Throwable shortage; // of heap or threads, until the next success
  private volatile FencekvException end;

  Trouble(String effect) {
    this.effect = effect;
  }

  Optional<FencekvException> current() {
    return Optional.ofNullable(end)
        .or(() -> Optional.ofNullable(shortage).map(e -> new UnavailableException(e.toString(), e)))
        .or(() -> Optional.ofNullable(current));
  }

  void report(FencekvException e) {
    FencekvException old = current;
    current = e;
    shortage = null;
    if (old == null || old.getClass() != e.getClass() || !old.lastCode().equals(e.lastCode())) {
      Log.warn(effect, e);
    }
  }

  /** Allocates nothing, so the log gets the shortage only when it is over. */
  void noteShortage(Throwable error) {
    shortage = error;
  }

  /** Says that the work has stopped for good. The failure is null after an interrupt. */
  void reportEnd(String lastingEffect, Throwable failure) {
    end = new UnavailableException(describeEnd(failure), failure);
    Log.warn(lastingEffect, end);
  }

  static String describeEnd(Throwable failure) {
    return failure == null ? "its thread was stopped" : "its thread has failed: " + failure;
  }

  void clear() {
    Throwable past = shortage;
    current = null;
    shortage = null;
    if (past != null) {
      Log.warn("work in the background continues after " + past);
    }
  }
}
