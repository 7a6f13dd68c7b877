package io.fencekv.spring;

import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;

/** A job's lock, for which a shutdown waits until it is unlocked or lockAtMostFor is over. */
final class AwaitedLock implements SimpleLock {
  private final SimpleLock lock;
  private final CompletableFuture<Void> end;
  private final CompletableFuture<Boolean> ended = new CompletableFuture<>(); // false if extended

  private AwaitedLock(SimpleLock lock, CompletableFuture<Void> end, Duration atMost) {
    this.lock = lock;
    this.end = end;
    ended.completeOnTimeout(true, atMost.toMillis(), TimeUnit.MILLISECONDS).thenAccept(over -> {
      if (over) {
        end.complete(null);
      }
    });
  }

  /** Makes the attempt, unless the client is about to close. */
  static Optional<SimpleLock> take(
      ClientLife life, LockConfiguration times, Supplier<Optional<SimpleLock>> attempt) {
    return life.beginJob(times.getName()).flatMap(end -> {
      Optional<SimpleLock> taken = Optional.empty();
      Optional<SimpleLock> awaited = Optional.empty();
      try {
        taken = attempt.get();
        Duration left = Duration.between(ClockProvider.now(), times.getLockAtMostUntil());
        awaited = taken.map(lock -> new AwaitedLock(lock, end, left));
        return awaited;
      } finally {
        if (awaited.isEmpty()) {
          end.complete(null);
          if (taken.isPresent()) { // an error has come between, so the job will never unlock
            taken.get().unlock();
          }
        }
      }
    });
  }

  @Override
  public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
    Optional<SimpleLock> extended = lock.extend(atMost, atLeast);
    if (extended.isPresent()) {
      ended.complete(false);
    }
    return extended.map(next -> new AwaitedLock(next, end, atMost));
  }

  @Override
  public void unlock() {
    try {
      lock.unlock();
    } finally {
      ended.complete(true);
    }
  }
}
