package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.function.BooleanSupplier;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.function.Executable;

/** Kv reaches a shared node through a gate, and other directly. Each test has its own prefix. */
abstract class Story {
  static final Remote NODE = Remote.startCluster(Map.of());
  static final LockOptions HOUR = LockOptions.defaults().withTtl(Duration.ofHours(1));
  /** A long timeout with which a follower's read gets a thread, as it does by default. */
  static final Duration READS_IN_THREADS = Duration.ofSeconds(45);

  final Remote gate = NODE.gate();
  final SkewedClock clock = new SkewedClock();
  final Fencekv kv = gate.client().build(clock);
  final Fencekv other = NODE.client().build();
  final String prefix = UUID.randomUUID() + "/";
  final String key = prefix + "k";

  @AfterEach
  void closeClients() {
    kv.close();
    other.close();
  }

  static RefusedException assertRefused(String code, Executable call) {
    RefusedException e = assertThrows(RefusedException.class, call);
    assertEquals(code, e.code(), e.getMessage());
    return e;
  }

  static <T> Future<T> inThread(Callable<T> work) {
    var task = new FutureTask<>(work);
    new SystemPlatform().start("test", task);
    return task;
  }

  /** Interrupts a call once a condition holds, and returns its exception. */
  static FencekvException interrupt(BooleanSupplier when, Executable call) throws Exception {
    var result = new FutureTask<>(() -> {
      FencekvException e = assertThrows(FencekvException.class, call);
      assertTrue(Thread.interrupted(), "the interrupt was swallowed");
      return e;
    });
    var thread = new Thread(result);
    thread.start();
    Remote.await(when);
    thread.interrupt();
    return result.get();
  }

  static void assertRenews(SkewedClock time, Lease ofAnHour) {
    time.suspend(Duration.ofMinutes(30));
    Remote.await(() -> ofAnHour.remaining().toMinutes() > 45);
  }

  BooleanSupplier nodeHasAnswered(String request) {
    return () -> gate.requests(request).stream().anyMatch(r -> r.number("status") > 0);
  }
}
