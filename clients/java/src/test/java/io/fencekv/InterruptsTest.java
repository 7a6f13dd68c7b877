package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;

/** If these fail, a shutdown that interrupts its threads leaves locks held, or repeats a job. */
class InterruptsTest extends Story {
  private static final String RELEASE = "POST /v1/release";

  @Test
  void releaseIsSentAgain() throws Exception {
    Lease lease = kv.lock(key, HOUR);
    gate.send("faults", List.of(Map.of("do", "hold-request", "match", RELEASE, "times", 3)));
    interruptAt(List.of(RELEASE, RELEASE, RELEASE), lease::close);
    assertTrue(other.tryLock(key).isPresent());
  }

  @Test
  void unheardReleaseIsNoLoss() throws Exception {
    Lease lease = kv.lock(key, HOUR);
    gate.fault("hold-answer", RELEASE);
    interruptAt(List.of(RELEASE), lease::close);
    assertTrue(other.tryLock(key).isPresent());
  }

  @Test
  void grantIsGivenBackAfterASecondInterrupt() throws Exception {
    gate.send("faults", List.of(Map.of("do", "hold-answer", "match", "POST /v1/acquire"),
        Map.of("do", "hold-request", "match", "POST /v1/seal")));
    interruptAt(List.of("POST /v1/acquire", "POST /v1/seal"), () -> assertEquals(
        Outcome.NOT_APPLIED, assertThrows(FencekvException.class, () -> kv.lock(key)).outcome()));
    assertTrue(other.tryLock(key).isPresent());
  }

  @Test
  void finishedJobIsRecorded() throws Exception {
    RunOptions first = RunOptions.number(1);
    interruptAt(List.of("PUT"), () -> kv.runOnce(key, first, HOUR, lease -> {
      gate.fault("hold-request", "PUT");
    }));
    var runs = new AtomicInteger();
    other.runOnce(key, first, HOUR, lease -> runs.incrementAndGet());
    assertEquals(0, runs.get());
  }

  @Test
  void closeStillWaitsForAKeyToGo() throws Exception {
    Registration server = kv.register(prefix, "server", Duration.ofHours(1));
    Remote.await(server::isListed);
    gate.send("faults", List.of(Map.of("do", "hold-request", "match", RELEASE, "times", -1)));
    var closing = new FutureTask<>(() -> {
      Platform.Moment began = clock.now();
      server.close();
      return clock.since(began);
    });
    Thread closer = start(closing);
    Remote.await(() -> heldCount(RELEASE) > 0 || closing.isDone());
    closer.interrupt();
    assertTrue(closing.get() >= 3000, "close has not waited its 3 seconds");
  }

  @Test
  void tokenIsRetiredDespiteAPoolThatGivesUp() {
    var tries = new AtomicInteger();
    var pool = (DataSource) Proxy.newProxyInstance(getClass().getClassLoader(),
        new Class<?>[] {DataSource.class}, (proxy, method, args) -> {
          if (tries.incrementAndGet() == 1) {
            Thread.currentThread().interrupt();
          }
          throw new SQLException("no connection");
        });
    Lease lease = kv.lock(key, HOUR);
    lease.beforeRelease(() -> Sql.retry(clock, pool, connection -> null));
    lease.close();
    assertTrue(Thread.interrupted());
    assertEquals(2, tries.get());
  }

  /** Interrupts a call each time that the gate holds the next of some requests. */
  private void interruptAt(List<String> requests, Runnable call) throws Exception {
    var result = new FutureTask<>(() -> {
      call.run();
      return Thread.interrupted();
    });
    Thread thread = start(result);
    for (int i = 0; i < requests.size(); i++) {
      String next = requests.get(i);
      long count = requests.subList(0, i + 1).stream().filter(next::equals).count();
      Remote.await(() -> heldCount(next) >= count || result.isDone());
      thread.interrupt();
    }
    assertTrue(result.get(), "the interrupt was swallowed");
  }

  private long heldCount(String request) {
    return gate.requests(request).stream().filter(each -> each.text("fault").equals("hold-request")
        || each.text("fault").equals("hold-answer") && each.number("status") > 0).count();
  }

  private static Thread start(Runnable task) {
    var thread = new Thread(task);
    thread.start();
    return thread;
  }
}
