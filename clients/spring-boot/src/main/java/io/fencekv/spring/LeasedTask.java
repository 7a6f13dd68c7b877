package io.fencekv.spring;

import io.fencekv.Lease;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/** Runs submitted work under its submitter's leases, and counts it among their {@link JobTasks}. */
final class LeasedTask {
  private final List<Lease> leases;
  private final List<JobTasks> jobs;
  private volatile BooleanSupplier mayStart = () -> true;
  private volatile boolean started;

  private LeasedTask(List<Lease> leases) {
    this.leases = leases;
    this.jobs = leases.stream().map(JobTasks::of).toList();
  }

  /** Returns a task that counts as waiting from now on. */
  static LeasedTask waiting(List<Lease> leases) {
    var task = new LeasedTask(leases);
    task.jobs.forEach(job -> job.add(task));
    return task;
  }

  /** Limits the wait for the task's start, because executors drop tasks without notice. */
  void expectWhile(BooleanSupplier condition) {
    mayStart = condition;
  }

  boolean mayStart() {
    return mayStart.getAsBoolean();
  }

  boolean hasStarted() {
    return started;
  }

  /** Ends the wait for the task's start. Work that is running still counts. */
  void withdraw() {
    jobs.forEach(job -> job.withdraw(this));
  }

  Runnable runnable(Runnable work) {
    Runnable wrapped = work;
    for (Lease lease : leases) {
      wrapped = lease.wrap(wrapped);
    }
    Runnable underLeases = wrapped;
    return () -> {
      begin();
      try {
        underLeases.run();
      } finally {
        end();
      }
    };
  }

  Callable<?> callable(Callable<?> work) {
    Callable<?> wrapped = work;
    for (Lease lease : leases) {
      wrapped = lease.wrap(wrapped);
    }
    Callable<?> underLeases = wrapped;
    return () -> {
      begin();
      try {
        return underLeases.call();
      } finally {
        end();
      }
    };
  }

  Supplier<?> supplier(Supplier<?> work) {
    return () -> {
      var result = new AtomicReference<Object>();
      runnable(() -> result.set(work.get())).run();
      return result.get();
    };
  }

  private void begin() {
    started = true;
    jobs.forEach(job -> job.begin(this));
  }

  private void end() {
    jobs.forEach(JobTasks::end);
  }
}
