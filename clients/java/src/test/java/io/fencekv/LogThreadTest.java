package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** If this fails, a warning lacks the MDC of its call, or a blocked log holds up our threads. */
class LogThreadTest extends Story {
  private final Logger logger = Logger.getLogger("io.fencekv");
  private final Map<Thread, String> writers = new ConcurrentHashMap<>();
  private final Handler handler = new Handler() {
    @Override
    public void publish(LogRecord line) {
      if (line.getMessage().contains(key)) {
        writers.put(Thread.currentThread(), line.getMessage());
      }
    }

    @Override
    public void flush() {}

    @Override
    public void close() {}
  };

  @BeforeEach
  void addHandler() {
    logger.addHandler(handler);
  }

  @AfterEach
  void removeHandler() {
    logger.removeHandler(handler);
  }

  @Test
  void warningOfACallStaysInItsThread() throws Exception {
    assertEquals(closeWithWarning(), awaitWriter());
  }

  @Test
  void warningOfOurThreadLeavesIt() throws Exception {
    assertNotEquals(inThread(this::closeWithWarning).get(), awaitWriter());
  }

  private Thread closeWithWarning() {
    try (Lease lease = other.lock(key, HOUR)) {
      lease.beforeRelease(() -> {
        throw new IOException("broken");
      });
    }
    return Thread.currentThread();
  }

  private Thread awaitWriter() {
    Remote.await(() -> !writers.isEmpty());
    return writers.keySet().iterator().next();
  }
}
