package io.fencekv;

import java.time.Instant;
import java.util.Arrays;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.function.Function;

/** Makes one call of runOnce, with the same steps as client/run.go. */
final class JobRunner {
  private static final String RECORD_NAME = "@job";
  private static final int RECORD_TRIES = 3;

  private final Fencekv kv;
  private final Tasks tasks;
  private final Platform platform;
  private final String resource;
  private final String key;
  private final RunOptions options;
  private final LockOptions lockOptions;
  private final JobRecord.Due due;
  private final boolean calledInShutdown = isShuttingDown(); // as by a shutdown hook
  private boolean warnedOfZone;

  // Set under the lock.
  private RunResult skipped;
  private JobRecord started;

  JobRunner(Fencekv kv, Tasks tasks, String resource, RunOptions options, LockOptions lockOptions) {
    this.kv = kv;
    this.tasks = tasks;
    this.platform = kv.caller().platform();
    this.resource = resource;
    this.key = resource.endsWith("/") ? resource + RECORD_NAME : resource;
    this.options = options;
    this.lockOptions = lockOptions;
    this.due = options.due(wallTime()); // before the wait, which may last into the next period
    Map<String, Object> acquire = lockOptions.body();
    if (acquire.containsKey("slots")) {
      throw new IllegalArgumentException("a run can't take any free slot. Name one lock");
    }
    if (key.equals(acquire.get("key")) || "".equals(acquire.get("key"))) {
      throw new IllegalArgumentException("the key of the lease would replace the job's record");
    }
    if (resource.endsWith("/" + RECORD_NAME)) {
      throw new IllegalArgumentException(Json.quote(key) + " is the record of another lock");
    }
  }

  <E extends Exception> RunResult run(LockedJob<E> job) throws E {
    Optional<RunResult> early = skipWithoutLock();
    if (early.isPresent()) {
      return early.get();
    }
    var acquire = new Acquire(kv.caller(), tasks, resource, lockOptions, LockOptions.DAY);
    Lease lease;
    try {
      lease = acquire.run();
    } catch (RefusedException e) {
      return (e.code().equals("lock_held") ? skipWithoutLock() : early).orElseThrow(() -> e);
    }
    Throwable failure = null;
    try {
      return runUnderLock(lease, acquire, job);
    } catch (Exception | Error e) {
      failure = e;
      throw e;
    } finally {
      try {
        lease.close();
      } catch (LeaseLostException e) {
        if (failure == null) { // the record decides, even if the lease has ended since
          Log.warn(lease + " has ended before its release", e);
        } else {
          failure.addSuppressed(e);
        }
      }
    }
  }

  private <E extends Exception> RunResult runUnderLock(
      Lease lease, Acquire acquire, LockedJob<E> job) throws E {
    long began = platform.monotonic();
    Instant granted = Instant.parse(acquire.grant().text("at"));
    due.checkClock(granted);
    update(lease, stored -> {
      checkZone(stored);
      skipped = options.isForced() ? null : skips(stored, granted).orElse(null);
      started = parse(stored).orElse(JobRecord.NONE)
          .started(due, acquire.grant(), lockOptions.maxRuntimeMillis(), options.overdueAfter());
      return skipped == null ? started : null;
    });
    if (skipped != null) {
      return skipped;
    }
    try {
      lease.check();
      job.run(lease);
      lease.check(); // the job may have stopped early
      if (Platform.isInterrupted()) {
        throw new CancellationException("the job was interrupted, so its run is not done");
      }
      // A hook may have told the job to return.
      if (!options.drains() && !calledInShutdown && isShuttingDown()) {
        throw new CancellationException("the JVM is shutting down, so the job's run is not done\n"
            + "If a shutdown lets the job finish, use RunOptions.withDrain.");
      }
    } catch (Exception | Error e) {
      boolean overTime = acquire.term().isOverTime();
      String why = overTime ? Term.OVER_TIME : e.getClass().getName(); // a message may be secret
      try {
        if (overTime || lease.isHeld()) {
          end(lease, started.failed(granted.plusMillis(platform.monotonic() - began), why));
        }
      } catch (RuntimeException unrecorded) { // the run counts as interrupted
        e.addSuppressed(unrecorded);
      }
      throw e;
    }
    Instant now = granted.plusMillis(platform.monotonic() - began);
    end(lease, started.succeeded(now, options.overdueAfter()));
    return RunResult.DONE;
  }

  /** Spares a late host the wait behind a newer run. All other verdicts need the lock. */
  private Optional<RunResult> skipWithoutLock() {
    Optional<Entry> stored;
    try {
      stored = read();
    } catch (UnavailableException e) {
      if (lockOptions.waitMillis(LockOptions.DAY) == 0 || Platform.isInterrupted()) {
        throw e;
      }
      return Optional.empty(); // the cluster may return during the wait
    }
    checkZone(stored);
    try {
      return options.isForced() ? Optional.empty() : skips(stored, wallTime());
    } catch (IllegalStateException e) {
      return Optional.empty();
    }
  }

  private void checkZone(Optional<Entry> stored) {
    if (!warnedOfZone) {
      parse(stored).flatMap(known -> known.checkZone(due)).ifPresent(warning -> {
        warnedOfZone = true;
        Log.warn("job " + Json.quote(resource) + ": " + warning);
      });
    }
  }

  /** Asks the JVM, because a hook of ours could run later than the one that stops the job. */
  private static boolean isShuttingDown() {
    try {
      Runtime.getRuntime().removeShutdownHook(new Thread("never added"));
      return false;
    } catch (IllegalStateException e) {
      return true;
    }
  }

  private void end(Lease lease, JobRecord ended) {
    Cleanup.run(() -> {
      update(lease, stored -> {
        JobRecord now = parse(stored).orElse(JobRecord.NONE); // the job may have deleted it
        if (now.newest().number("token") <= lease.token()) {
          return ended;
        }
        if (ended.isDone() && now.lastSuccess().number("token") == lease.token()) {
          return null; // an earlier try was applied
        }
        throw new LeaseLostException(resource, lease.token(), "another holder has started a run");
      });
      return null;
    });
  }

  /**
   * Writes the record that a function returns for the stored one, unless that is null. Each try
   * reads first, which settles an earlier one with an unknown outcome.
   */
  private void update(Lease lease, Function<Optional<Entry>, JobRecord> change) {
    byte[] sent = null;
    FencekvException doubt = null;
    for (int tries = 1; ; tries++) {
      try {
        Optional<Entry> stored = read();
        boolean applied = stored.isPresent() && Arrays.equals(stored.get().bytes(), sent);
        JobRecord next = applied ? null : change.apply(stored);
        if (next != null) {
          sent = next.encode();
          lease.put(key, sent, WriteOption.ifRevision(stored.map(Entry::revision).orElse(0L)),
              WriteOption.contentType(JobRecord.CONTENT_TYPE));
        }
        return;
      } catch (FencekvException e) {
        doubt = e instanceof UnknownOutcomeException ? e : doubt;
        boolean mayPass = e == doubt || e instanceof UnavailableException
            || e.lastCode().equals("revision_mismatch");
        if (!mayPass || tries == RECORD_TRIES) {
          throw doubt == null ? e : doubt;
        }
      }
    }
  }

  private Optional<Entry> read() {
    Optional<Entry> stored = kv.get(key);
    if (stored.isPresent() && !stored.get().contentType().equals(JobRecord.CONTENT_TYPE)) {
      throw new IllegalStateException("the key " + Json.quote(key) + " is needed for the record "
          + "of the job, but has other data. Delete it, or use another lock, such as a prefix");
    }
    return stored;
  }

  private Optional<RunResult> skips(Optional<Entry> stored, Instant now) {
    return parse(stored).orElseThrow(() -> JobRecord.mustBeReplaced("the record is damaged"))
        .skips(due, now);
  }

  private static Optional<JobRecord> parse(Optional<Entry> stored) {
    return stored.isEmpty() ? Optional.of(JobRecord.NONE) : JobRecord.parse(stored.get().bytes());
  }

  private Instant wallTime() {
    return Instant.ofEpochMilli(platform.wall());
  }
}
