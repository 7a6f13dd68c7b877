package io.fencekv;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;

/** Has jobs that return when the JVM shuts down, and a hook with a job after them. */
final class StoppedJobProgram {
  private StoppedJobProgram() {}

  public static void main(String[] args) {
    Fencekv kv = Fencekv.fromEnvironment();
    var stop = new CompletableFuture<Void>();
    RunOptions plain = RunOptions.number(1);
    RunOptions draining = plain.withDrain().withForce();
    LockedJob<RuntimeException> returning = lease -> stop.join();
    List<Runnable> jobs = List.of(
        () -> kv.runOnce("stopped", plain, returning),
        () -> kv.runOnce("drained", draining, returning),
        () -> kv.runOnce("interrupted", draining, lease -> {
          stop.join();
          Thread.currentThread().interrupt();
        }));
    var ended = new CompletableFuture<Void>();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> {
      stop.complete(null);
      ended.join();
      kv.runOnce("cleanup", plain, lease -> {});
    }));
    var threads = Executors.newCachedThreadPool();
    CompletableFuture.allOf(jobs.stream()
            .map(job -> CompletableFuture.runAsync(job, threads))
            .toArray(CompletableFuture<?>[]::new))
        .whenComplete((result, failure) -> ended.complete(null));
  }
}
