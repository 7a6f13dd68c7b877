package io.fencekv.spring;

import io.fencekv.Lease;
import java.util.Collections;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;

/** The tasks that were submitted under one lease, and have not ended. */
final class JobTasks {
  private static final long POLL_MILLIS = 100;

  /**
   * How often all waiting tasks must be missing from their executors to count as dropped. Once is
   * not enough, because a task is also missing on its way from a queue into a thread.
   */
  private static final int MISSES = 6;

  private static final Map<Lease, JobTasks> OF_LEASE =
      Collections.synchronizedMap(new WeakHashMap<>());

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private final Condition emptied = lock.newCondition();
  private int running;

  /** The set is weak, because a task that nobody refers to will never start. */
  private final Set<LeasedTask> waiting = Collections.newSetFromMap(new WeakHashMap<>());

  private JobTasks() {}

  static JobTasks of(Lease lease) {
    return OF_LEASE.computeIfAbsent(lease, unused -> new JobTasks());
  }

  void add(LeasedTask task) {
    change(() -> waiting.add(task));
  }

  void withdraw(LeasedTask task) {
    change(() -> waiting.remove(task));
  }

  void begin(LeasedTask task) {
    change(() -> {
      running++;
      waiting.remove(task);
    });
  }

  void end() {
    change(() -> running--);
  }

  boolean isEmpty() {
    lock.lock();
    try {
      return running == 0 && waiting.isEmpty();
    } finally {
      lock.unlock();
    }
  }

  /** Blocks until each task has ended or was dropped, or until the wait is no longer wanted. */
  void await(BooleanSupplier isWanted) throws InterruptedException {
    lock.lock();
    try {
      int misses = 0;
      while (!isEmpty() && isWanted.getAsBoolean()) {
        boolean alive = running > 0 || waiting.stream().anyMatch(LeasedTask::mayStart);
        misses = alive ? 0 : misses + 1;
        if (misses == MISSES) {
          return;
        }
        emptied.await(POLL_MILLIS, TimeUnit.MILLISECONDS);
      }
    } finally {
      lock.unlock();
    }
  }

  private void change(Runnable step) {
    lock.lock();
    try {
      step.run();
      if (isEmpty()) {
        emptied.signalAll();
      }
    } finally {
      lock.unlock();
    }
  }
}
