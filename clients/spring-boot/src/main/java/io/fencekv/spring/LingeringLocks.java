package io.fencekv.spring;

import io.fencekv.Lease;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/**
 * Keeps the lock of a fenced job that has returned, until its tasks have ended. They work under the
 * job's lease, so its release would take the database from them.
 */
final class LingeringLocks implements ExtensibleLockProvider {
  private static final Log LOG = LogFactory.getLog(LingeringLocks.class);

  /** For this long after a job has returned, the next run waits for the release. */
  private static final long SETTLE_MILLIS = 2000;

  private final LockProvider provider;
  private final String prefix;
  private final Map<String, Release> releases = new ConcurrentHashMap<>(); // by the lock's name

  LingeringLocks(LockProvider provider, String prefix) {
    this.provider = provider;
    this.prefix = prefix;
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    String resource = prefix + times.getName();
    Release last = releases.get(resource);
    Optional<SimpleLock> taken = provider.lock(last == null ? times : last.awaitSettled(times));
    if (taken.isEmpty()) {
      if (last != null) {
        last.explainSkip();
      }
      return taken;
    }
    // Only a fenced job has its lease in its thread.
    return Lease.current().stream().filter(lease -> lease.resource().equals(resource)).findFirst()
        .<SimpleLock>map(lease -> new Run(taken.get(), lease, times.getLockAtMostFor()))
        .or(() -> taken);
  }

  /** A lock whose job has yet to return. */
  private final class Run implements SimpleLock {
    private final SimpleLock lock;
    private final Lease lease;
    private final Duration atMost;

    Run(SimpleLock lock, Lease lease, Duration atMost) {
      this.lock = lock;
      this.lease = lease;
      this.atMost = atMost;
    }

    @Override
    public Optional<SimpleLock> extend(Duration longest, Duration shortest) {
      return lock.extend(longest, shortest).map(next -> new Run(next, lease, longest));
    }

    /** Doesn't wait for the tasks, because they may need the scheduler's only thread. */
    @Override
    public void unlock() {
      if (JobTasks.of(lease).isEmpty()) {
        lock.unlock();
        return;
      }
      lease.detach();
      try {
        var release = new Release(this);
        releases.put(lease.resource(), release);
        Daemons.start(release::afterTasks);
      } catch (OutOfMemoryError e) { // otherwise nothing would unlock
        releases.remove(lease.resource());
        lock.unlock();
      }
    }
  }

  /** The rest of a run, from the job's return to the release of its lock. */
  private final class Release {
    private final Run run;
    private final String resource;
    private final long returned = System.nanoTime();
    private final AtomicBoolean explained = new AtomicBoolean();

    /** A job that has waited for its tasks can return just before their threads have left them. */
    private final CompletableFuture<Void> settled =
        new CompletableFuture<Void>().completeOnTimeout(null, SETTLE_MILLIS, TimeUnit.MILLISECONDS);

    Release(Run run) {
      this.run = run;
      this.resource = run.lease.resource();
    }

    void afterTasks() {
      try {
        JobTasks.of(run.lease).await(() -> run.lease.isHeld() && !isOverdue());
        if (run.lease.isHeld() && isOverdue()) {
          LOG.warn("the tasks of the job have lost the lock " + resource
              + ", because its lockAtMostFor is over");
        }
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
      } finally {
        unlock();
      }
    }

    /** The lease ends earlier, unless it is kept alive. A task that never ends needs this limit. */
    private boolean isOverdue() {
      return Duration.ofNanos(System.nanoTime() - returned).compareTo(run.atMost) > 0;
    }

    private void unlock() {
      try {
        run.lock.unlock();
      } catch (RuntimeException e) { // from the application's other provider
        LOG.warn(resource + " may stay locked until its lockAtMostFor is over", e);
      } finally {
        releases.remove(resource, this);
        settled.complete(null);
      }
    }

    /** Returns the times of the next run, which must not count the wait. */
    LockConfiguration awaitSettled(LockConfiguration next) {
      settled.join();
      return new LockConfiguration(ClockProvider.now(), next.getName(), next.getLockAtMostFor(),
          next.getLockAtLeastFor());
    }

    void explainSkip() {
      if (run.lease.isHeld() && !explained.getAndSet(true)) {
        LOG.warn("the job with the lock " + resource + " is skipped until the tasks of its last "
            + "run have ended, or its lockAtMostFor is over\nIf the job starts a task that never "
            + "ends, such as a listener, give that to an executor in fencekv.unfenced.");
      }
    }
  }
}
