package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** If these fail, a health check harms its program, or fails for a reason that nobody can see. */
class CheckThreadTest extends Story {
  @BeforeEach
  void storeFirstValue() {
    other.put(key, "1");
  }

  @Test
  void checkHasTheClassLoaderButNotTheRequest() throws Exception {
    var request = new InheritableThreadLocal<String>();
    var ofProgram = new ClassLoader() { };
    var loader = new CompletableFuture<ClassLoader>();
    var inherited = new CompletableFuture<Optional<String>>();
    inThread(() -> {
      request.set("a request");
      Thread.currentThread().setContextClassLoader(ofProgram);
      return start(ConfigOptions.of(prefix).withHealth(() -> {
        loader.complete(Thread.currentThread().getContextClassLoader());
        return inherited.complete(Optional.ofNullable(request.get()));
      }));
    }).get();
    assertSame(ofProgram, loader.get());
    assertEquals(Optional.empty(), inherited.get());
  }

  // An interrupt would close a channel that the check shares with the requests of a drain.
  @Test
  void shutdownInterruptsNoCallInItsTime() throws Exception {
    var config = new CompletableFuture<LiveConfig<?>>();
    var interrupted = new CompletableFuture<Boolean>();
    config.complete(start(ConfigOptions.of(prefix).withHealth(() -> {
      config.get().stopping();
      try {
        new Semaphore(0).tryAcquire(500, TimeUnit.MILLISECONDS);
        return interrupted.complete(false);
      } catch (InterruptedException e) {
        return interrupted.complete(true);
      }
    })));
    assertFalse(interrupted.get());
  }

  @Test
  void timeThatNoCheckCanMeetGetsAWarning() throws Exception {
    var warnings = new CopyOnWriteArrayList<String>();
    Handler handler = new Handler() {
      @Override
      public void publish(LogRecord line) {
        warnings.add(line.getMessage());
      }

      @Override
      public void flush() {}

      @Override
      public void close() {}
    };
    Logger logger = Logger.getLogger("io.fencekv");
    logger.addHandler(handler);
    try {
      var logged = new CompletableFuture<List<String>>();
      start(ConfigOptions.of(prefix).withHealthyWithin(Duration.ofMillis(60))
          .withHealth(() -> logged.complete(List.copyOf(warnings))));
      assertTrue(logged.get().stream().anyMatch(line -> line.contains("within 60 ms")));
    } finally {
      logger.removeHandler(handler);
    }
  }

  private LiveConfig<?> start(ConfigOptions options) {
    return other.config(options, ConfigDocument::toMap);
  }
}
