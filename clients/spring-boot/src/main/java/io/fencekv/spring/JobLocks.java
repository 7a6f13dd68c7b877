package io.fencekv.spring;

import java.time.Duration;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;

/**
 * A bean from which an application builds its own LockProvider. That must take the starter's lock
 * in the job's thread, or fenced jobs are refused.
 */
public final class JobLocks {
  private final LockProvider provider;
  private final String prefix;
  private final LockProvider lingering;

  JobLocks(LockProvider provider, String prefix) {
    this.provider = provider;
    this.prefix = prefix;
    this.lingering = new LingeringLocks(provider, prefix);
  }

  /** Returns the provider that keeps locks in fencekv. */
  public LockProvider provider() {
    return lingering;
  }

  /**
   * Returns a provider that takes another's lock first, and then fencekv's. Its jobs exclude those
   * of instances that use only one of the two.
   */
  public LockProvider alongWith(LockProvider other) {
    return new LingeringLocks(times -> lockBoth(other, times), prefix)::lock;
  }

  private Optional<SimpleLock> lockBoth(LockProvider other, LockConfiguration times) {
    return other.lock(times).flatMap(outer -> {
      Optional<SimpleLock> inner = Optional.empty();
      try {
        inner = provider.lock(times);
      } finally {
        if (inner.isEmpty()) {
          outer.unlock();
        }
      }
      return inner.map(lock -> new Both(outer, lock));
    });
  }

  /** The outer lock is released after the lease, so that this works even if the lease was lost. */
  private static final class Both implements SimpleLock {
    private final SimpleLock outer;
    private SimpleLock inner;

    Both(SimpleLock outer, SimpleLock inner) {
      this.outer = outer;
      this.inner = inner;
    }

    /** After a failure, ShedLock unlocks this object, which must then have the newer inner lock. */
    @Override
    public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
      Optional<SimpleLock> extended = inner.extend(atMost, atLeast);
      if (extended.isEmpty()) {
        return extended;
      }
      inner = extended.get();
      return outer.extend(atMost, atLeast).map(next -> new Both(next, inner));
    }

    @Override
    public void unlock() {
      try {
        inner.unlock();
      } finally {
        outer.unlock();
      }
    }
  }
}
