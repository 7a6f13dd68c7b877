package io.fencekv;

import java.util.concurrent.locks.Lock;

/**
 * Delays the pass of a canary that has no health check, as in client/report_probation.go. Its first
 * healthy report releases its values to all other instances, so a value that ends the JVM at once
 * must not get one. The callers of all methods hold the reporter's lock.
 */
final class Probation {
  private static final long NONE = Long.MIN_VALUE;

  private final Platform platform;
  private final Lock lock;
  private final Runnable onEnd;
  private long endsAt = NONE; // by the running clock; NONE unless a pass is owed
  private boolean wasHealthy; // by what the program has said last
  private long accepted; // how often the program has accepted values

  /** Another thread calls onEnd with the lock when a pass may be due. */
  Probation(Platform platform, Lock lock, Runnable onEnd) {
    this.platform = platform;
    this.lock = lock;
    this.onEnd = onEnd;
  }

  /** Takes the state that the program says. After a shortage, the same call can be repeated. */
  void noteSaid(String said, boolean isCanary) {
    boolean accepts = "healthy".equals(said) && !wasHealthy;
    if ("refused".equals(said)) {
      cancel();
    } else if (accepts && !isCanary) {
      cancel();
    } else if (accepts && endsAt == NONE) { // if further values extended it, it might never end
      long end = platform.running() + HealthState.DELAY;
      platform.start("probation", Loops.surviving(() -> notifyAt(end)));
      endsAt = end;
    }
    wasHealthy = "healthy".equals(said);
    if (accepts) {
      accepted++;
    }
  }

  /** A short job passes with its first values. After a change, those may have caused the exit. */
  boolean passesAtExit() {
    return accepted == 1;
  }

  boolean lasts() {
    return platform.running() < endsAt;
  }

  /** Says that the pass has been reported, or is no longer owed. */
  void cancel() {
    endsAt = NONE;
  }

  private void notifyAt(long end) {
    while (platform.running() < end) {
      Thread.interrupted(); // only the time ends this thread
      platform.park(end - platform.running());
    }
    lock.lock();
    try {
      onEnd.run();
    } finally {
      lock.unlock();
    }
  }
}
