package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;

/** Fills its heap for two seconds. Each part of the client must work again afterwards. */
final class FullHeapProgram {
  private static final long SECOND = 1_000_000_000;
  private static final long PATIENCE = 60 * SECOND;

  private static Object[] ballast;

  private FullHeapProgram() {}

  public static void main(String[] args) {
    var host = new Host();
    Fencekv kv = Fencekv.builder().environment(System.getenv()).timeout(Remote.PATIENCE)
        .build(host);
    kv.put("app/a", "1");
    Registration server = kv.register("servers/", "web:80", Duration.ofSeconds(1));
    Registration leaving = kv.register("servers/", "web:81", Duration.ofHours(1));
    Live<Tree> tree = kv.follow("app/");
    LiveConsumer<Integer> consumer = kv.follow("app/", "consumer", keys -> keys.entries().size());
    LiveConfig<Integer> config = kv.config(ConfigOptions.of("app/"), all -> all.toMap().size());
    Remote.await(() -> server.isListed() && leaving.isListed());
    Thread renewer = Thread.getAllStackTraces().keySet().stream()
        .filter(thread -> thread.getName().endsWith(leaving.key())).findAny().orElseThrow();
    Lease closing = kv.lock("closing", LockOptions.defaults().withTtl(Duration.ofHours(1)));
    Duration ttl = Duration.ofMinutes(10);
    Lease expiring = kv.lock("expiring", LockOptions.defaults().withTtl(ttl));
    var heard = new AtomicBoolean();
    heard.set(heard.get()); // links these methods while that is possible
    long jump = ttl.toMillis();
    expiring.onLost(loss -> heard.set(true));
    Runnable[] closes = {closing::close, leaving::close};

    // While other threads keep running out of memory, a single allocation can take a minute to
    // fail. So they wait until this thread has made its last one.
    host.holdsOthers = true;
    long began = System.nanoTime();
    LockSupport.parkNanos(SECOND / 4);
    fill(1 << 12);
    fill(1);
    for (Runnable close : closes) {
      try {
        close.run();
      } catch (OutOfMemoryError e) {
        // No program calls close a second time.
      }
    }
    host.holdsOthers = false;
    host.suspended = jump;
    began = System.nanoTime();
    while (System.nanoTime() - began < (heard.get() ? 2 * SECOND : PATIENCE)) {
      LockSupport.parkNanos(SECOND / 4);
    }
    boolean heardInTime = heard.get();
    ballast = null;

    assertTrue(heardInTime, "the listener has not heard of the loss");
    assertFalse(expiring.isHeld());
    assertFalse(closing.isHeld(), "a closed lease is still renewed");
    kv.put("app/b", "2");
    Remote.await(() -> server.isListed() && server.problem().isEmpty());
    Remote.await(() -> kv.get(server.key()).isPresent());
    // Its key may stay for its TTL, because the shortage can use up the time for the release.
    Remote.await(() -> !renewer.isAlive());
    Remote.await(() -> tree.get().entries().size() == 2 && tree.problem().isEmpty());
    Remote.await(() -> consumer.get() == 2 && consumer.problem().isEmpty());
    Remote.await(() -> config.get() == 2 && config.problem().isEmpty());
    Remote.await(() -> kv.list("rollouts/app/@consumers/").entries().values().stream()
        .filter(report -> report.text().contains("healthy")).count() == 2);
    assertEquals(2, config.refresh(Remote.PATIENCE));
  }

  /** Takes all memory that is free now, in pieces of one size. */
  private static void fill(int size) {
    try {
      while (true) {
        var link = new Object[size];
        link[0] = ballast;
        ballast = link;
      }
    } catch (OutOfMemoryError e) {
      // The heap is full.
    }
  }

  /** The real platform, which can hold other threads in their waits, and set the clock forward. */
  private static final class Host extends SystemPlatform {
    volatile boolean holdsOthers;
    volatile long suspended;
    private final Thread main = Thread.currentThread();

    @Override
    public long wall() {
      return super.wall() + suspended;
    }

    @Override
    public <T> T poll(BlockingQueue<T> queue, long millis) {
      T item = super.poll(queue, millis);
      while (holdsOthers && Thread.currentThread() != main) {
        Loops.pause();
      }
      return item;
    }
  }
}
