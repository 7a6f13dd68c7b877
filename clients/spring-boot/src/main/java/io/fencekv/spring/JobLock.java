package io.fencekv.spring;

import io.fencekv.Entry;
import io.fencekv.Fencekv;
import io.fencekv.FencekvException;
import io.fencekv.Lease;
import io.fencekv.LeaseLostException;
import io.fencekv.LockOptions;
import io.fencekv.RefusedException;
import io.fencekv.WriteOption;
import io.fencekv.internal.LogQueue;
import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/**
 * One run of a ShedLock job. It holds a lease, and the lock's key has the time before which no
 * other run starts. For a fenced job, that is the end of lockAtLeastFor. Nothing would stop the
 * late writes of an unfenced job, so it reserves all of lockAtMostFor until it unlocks.
 */
final class JobLock {
  private static final Log LOG = LogFactory.getLog(JobLock.class);
  private static final LockOptions BRIEF = LockOptions.defaults().withWait(Duration.ofSeconds(5));
  private static final int WRITE_TRIES = 5;

  private final Fencekv client;
  private final Lease lease;
  private final boolean fenced;
  private final String key;
  private volatile long revision; // of the key, or 0 if there is none

  JobLock(Fencekv client, Lease lease, boolean fenced) {
    this.client = client;
    this.lease = lease;
    this.fenced = fenced;
    this.key = lease.resource();
  }

  /** Releases the lease unless the job may run. */
  Optional<SimpleLock> start(LockConfiguration times) {
    Optional<SimpleLock> started = Optional.empty();
    try {
      if (!fenced) {
        lease.detach();
      }
      Optional<Entry> entry = client.get(key);
      if (entry.isEmpty() || !timeIn(entry.get()).isAfter(ClockProvider.now())) {
        revision = entry.map(Entry::revision).orElse(0L);
        Reservation reservation = reserve(times);
        lease.onLost(loss -> release());
        started = Optional.of(reservation);
      }
      return started;
    } finally {
      if (started.isEmpty()) {
        release();
      }
    }
  }

  private Reservation reserve(LockConfiguration times) {
    write(fenced ? times.getLockAtLeastUntil() : times.getLockAtMostUntil());
    return new Reservation(times);
  }

  /** The revision shows that no other run has started, even if the lease was lost meanwhile. */
  private void write(Instant until) {
    WriteOption unchanged = WriteOption.ifRevision(revision);
    try {
      if (fenced || lease.isHeld()) {
        revision = lease.put(key, until.toString(), unchanged).revision();
        return;
      }
    } catch (RefusedException e) {
      if (fenced || !e.code().equals("stale_owner")) {
        throw e;
      }
    }
    try (Lease again = client.lock(key, BRIEF)) {
      revision = again.put(key, until.toString(), unchanged).revision();
    }
  }

  /** A shutdown interrupts a job at any moment, and the key must not stay reserved. */
  private void writeDespiteInterrupts(Instant until) {
    boolean interrupted = Thread.interrupted();
    try {
      for (int tries = 1; ; tries++) {
        try {
          write(until);
          return;
        } catch (FencekvException e) {
          if (tries > 1 && isMismatch(e)) { // an earlier try has taken effect
            return;
          }
          if (tries == WRITE_TRIES || !Thread.interrupted()) {
            throw e;
          }
          interrupted = true;
        }
      }
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  private static boolean isMismatch(FencekvException e) {
    return e instanceof RefusedException refusal && refusal.code().equals("revision_mismatch");
  }

  /** Doesn't throw, because ShedLock unlocks in a finally block. */
  private void release() {
    try {
      lease.close();
    } catch (LeaseLostException e) {
      LOG.warn(e.getMessage());
    }
  }

  private Instant timeIn(Entry entry) {
    try {
      return Instant.parse(entry.text().strip());
    } catch (DateTimeParseException e) {
      throw new IllegalStateException("the key " + key + " holds no time, so the job has not "
          + "started\nSet fencekv.shedlock-prefix to a prefix that nothing else uses.");
    }
  }

  /**
   * Lasts until the job unlocks or extends it, or lockAtMostFor is over. ShedLock's base class
   * refuses to unlock after a failed extension, which would leave the lease in the job's thread.
   */
  private final class Reservation implements SimpleLock {
    private final Instant atLeastUntil;
    private final CompletableFuture<Boolean> expired = new CompletableFuture<>();

    Reservation(LockConfiguration times) {
      atLeastUntil = times.getLockAtLeastUntil();
      long left = Duration.between(ClockProvider.now(), times.getLockAtMostUntil()).toMillis();
      expired.completeOnTimeout(true, left, TimeUnit.MILLISECONDS).thenAccept(over -> {
        if (over) {
          try {
            Daemons.start(this::expire);
          } catch (OutOfMemoryError e) { // otherwise a job that hangs would keep its lock
            expire();
          }
        }
      });
    }

    private void expire() {
      try {
        String loss = "the job has lost the lock " + key + ", because its lockAtMostFor is over";
        LogQueue.write(() -> LOG.warn(loss));
      } finally {
        release();
      }
    }

    @Override
    public Optional<SimpleLock> extend(Duration atMost, Duration atLeast) {
      if (expired.isDone() || fenced && !lease.isHeld()) {
        return Optional.empty();
      }
      Reservation next = reserve(new LockConfiguration(ClockProvider.now(), key, atMost, atLeast));
      if (expired.complete(false)) {
        return Optional.of(next);
      }
      next.expired.complete(false);
      return Optional.empty();
    }

    @Override
    public void unlock() {
      try {
        if (expired.complete(false) && !fenced) {
          writeDespiteInterrupts(atLeastUntil);
        }
      } catch (FencekvException | IllegalStateException e) { // the client may be closed
        LOG.warn(key + " may stay locked until its lockAtMostFor is over: " + e.getMessage());
      } finally {
        release();
      }
    }
  }
}
