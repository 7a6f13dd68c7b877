package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.IdentityHashMap;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** The consumer of test/clients/config_test.go. */
final class ConfigProgram {
  private static final Scanner VERDICTS = new Scanner(System.in, UTF_8);
  private static volatile String verdict;
  private static volatile String event = "started ";
  private static final AtomicInteger FAILURES = new AtomicInteger(); // that the listener still owes

  private ConfigProgram() {}

  public static void main(String[] args) throws InterruptedException, IOException {
    LiveConfig<Settings> config;
    try {
      config = start();
    } catch (FencekvException | IllegalArgumentException e) {
      System.out.println("failed " + (e instanceof RefusedException r ? r.code() : "otherwise"));
      throw e;
    }
    if (!variable("FORK").isEmpty()) {
      new ProcessBuilder("true").start().waitFor();
    }
    var stop = new Thread(() -> {
      config.close();
      System.out.println("stopped " + config.get());
      Runtime.getRuntime().halt(0);
    });
    Runtime.getRuntime().addShutdownHook(stop);
    var crash = new CountDownLatch(1);
    var used = new IdentityHashMap<Settings, Boolean>();
    config.subscribe(settings -> {
      System.out.println((used.put(settings, true) == null ? event : "reuse ") + settings);
      event = "change ";
      if ("crash".equals(verdict)) {
        crash.countDown();
      }
      if (FAILURES.get() > 0) {
        FAILURES.decrementAndGet();
        throw new IllegalStateException("halfway");
      }
    });
    crash.await();
    Runtime.getRuntime().removeShutdownHook(stop);
    throw new IllegalStateException("crash");
  }

  private static LiveConfig<Settings> start() {
    var options = ConfigOptions.of(list("LAYERS")).withOptional(list("OPTIONAL"))
        .withName(variable("NAME"))
        .withRetryCheckFor(Duration.ofMillis(Long.parseLong(variable("RETRY_MS"))));
    if (!variable("CACHE").isEmpty()) {
      options = options.withCache(Path.of(variable("CACHE")));
    }
    if (!variable("ANY_CACHE").isEmpty()) {
      options = options.withStrictCache(false);
    }
    return Fencekv.builder().environment(System.getenv())
        .timeout(Duration.ofMillis(Long.parseLong(variable("TIMEOUT_MS")))).build()
        .config(options, ConfigProgram::check);
  }

  private static Settings check(ConfigDocument document) {
    Settings settings = document.bind(Settings.class);
    System.out.println("check " + settings);
    verdict = VERDICTS.nextLine();
    if (verdict.startsWith("fail ")) {
      FAILURES.set(Integer.parseInt(verdict.substring("fail ".length())));
    } else if (!"accept".equals(verdict) && !"crash".equals(verdict)) {
      throw new IllegalArgumentException(verdict);
    }
    return settings;
  }

  private static String variable(String name) {
    return System.getenv().getOrDefault(name, "");
  }

  private static String[] list(String name) {
    return Stream.of(variable(name).split(",")).filter(it -> !it.isEmpty()).toArray(String[]::new);
  }

  private record Db(long id) {}

  private record Settings(String mode, Db db) {
    @Override
    public String toString() {
      return mode + " " + db.id();
    }
  }
}
