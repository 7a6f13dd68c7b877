package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** If these fail, a health check leaks a secret or never recovers. The contract has its rules. */
class HealthTest extends Story {
  private static final Duration MINUTE = Duration.ofMinutes(1);

  private final Host host = new Host();
  private final Fencekv checked = NODE.client().build(host);

  @BeforeEach
  void storeFirstValue() {
    other.put(key, "1");
  }

  @AfterEach
  void closeClient() {
    checked.close();
  }

  @Test
  void reportHasNoMessageOfAnException() {
    follow(() -> {
      throw new IOException("hunter2");
    });
    awaitSickness("the check threw java.io.IOException; see the program's log");
  }

  @Test
  void falseFailsAndACorrectionGetsThrough() {
    var works = new AtomicBoolean();
    follow(works::get);
    awaitSickness("the check returned false");
    other.put(key, "2");
    works.set(true);
    awaitConsumer("healthy");
  }

  @Test
  void checksOutlastAShortage() {
    var calls = new AtomicInteger();
    host.lacksThreads = true;
    follow(() -> {
      if (calls.incrementAndGet() == 1) {
        throw new OutOfMemoryError("no heap");
      }
      return true;
    });
    awaitSickness("no thread could start for the check");
    host.lacksThreads = false;
    host.lacksHeap.set(true);
    awaitConsumer("healthy");
    assertFalse(host.lacksHeap.get());
  }

  @Test
  void checkThatHangsIsInterrupted() {
    var hangs = new AtomicBoolean(true);
    follow(() -> {
      if (hangs.getAndSet(false)) {
        host.callers.clear(); // lets the time pass
        new CountDownLatch(1).await();
      }
      return true;
    });
    awaitConsumer("healthy");
  }

  @Test
  void checksBeginAfterReady() {
    var calls = new AtomicInteger();
    var options = ConfigOptions.of(prefix).withHealth(() -> calls.incrementAndGet() > 0);
    assertThrows(IllegalArgumentException.class, () -> options.withHealthyWithin(Duration.ZERO));
    LiveConfig<?> config = checked.config(options.withManualReady(), ConfigDocument::toMap);
    Remote.await(() -> host.now.get() > 2 * MINUTE.toMillis());
    assertEquals(0, calls.get());
    assertEquals(List.of("trying"), consumers());
    config.ready();
    awaitConsumer("healthy");
  }

  private void follow(HealthCheck check) {
    checked.follow(prefix, "checked", keys -> 1, check, MINUTE);
  }

  private void awaitSickness(String failure) {
    awaitConsumer("refusedfails its health check: " + failure);
  }

  private void awaitConsumer(String stateAndReason) {
    Remote.await(() -> consumers().equals(List.of(stateAndReason)));
  }

  private List<String> consumers() {
    return other.caller().run(new Call("GET", "rollouts/", prefix)).json().objects("consumers")
        .stream().map(consumer -> consumer.text("state") + consumer.text("reason")).toList();
  }

  /** The real platform, except that the checks have a fast clock, which stands during a call. */
  private static final class Host extends SystemPlatform {
    final AtomicLong now = new AtomicLong();
    final Set<Runnable> callers = ConcurrentHashMap.newKeySet();
    final AtomicBoolean lacksHeap = new AtomicBoolean();
    volatile boolean lacksThreads;

    @Override
    public long running() {
      boolean isForChecks = StackWalker.getInstance().walk(frames -> frames.skip(1).findFirst())
          .orElseThrow().getClassName().equals(HealthChecker.class.getName());
      return isForChecks ? now.get() : super.running();
    }

    @Override
    public <T> T poll(BlockingQueue<T> queue, long millis) {
      if (!"fencekv health".equals(Thread.currentThread().getName())) {
        return super.poll(queue, millis);
      }
      if (lacksHeap.getAndSet(false)) {
        throw new OutOfMemoryError("no heap");
      }
      if (callers.isEmpty() && queue.isEmpty()) {
        now.addAndGet(millis);
      }
      return super.poll(queue, 1);
    }

    @Override
    public void start(String name, Runnable task) {
      if (!"health check".equals(name)) {
        super.start(name, task);
      } else if (lacksThreads) {
        throw new OutOfMemoryError("no thread");
      } else {
        Runnable call = task::run;
        callers.add(call);
        super.start(name, () -> {
          call.run();
          callers.remove(call);
        });
      }
    }
  }
}
