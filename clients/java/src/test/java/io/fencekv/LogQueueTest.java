package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.fencekv.internal.LogQueue;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.Test;

/** If this fails, a blocked logger holds up the client, or loses messages once it works again. */
class LogQueueTest {
  @Test
  void messagesWaitForABlockedLogger() throws Exception {
    var written = new CopyOnWriteArrayList<String>();
    var blocked = new Semaphore(0);
    var caughtUp = new CompletableFuture<Boolean>();
    Thread.currentThread().interrupt();
    LogQueue.write(() -> {
      blocked.acquireUninterruptibly();
      written.add("first");
    });
    assertTrue(Thread.interrupted(), "the interrupt was swallowed");
    LogQueue.write(() -> {
      written.add("second");
      throw new IllegalStateException("the logger has failed");
    });
    LogQueue.write(() -> caughtUp.complete(written.add("third")));
    assertEquals(List.of(), written);
    blocked.release();
    caughtUp.get();
    assertEquals(List.of("first", "second", "third"), written);
  }
}
