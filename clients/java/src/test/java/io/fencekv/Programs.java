package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/** The programs that test/clients/java_test.go runs. They exit without closing their client. */
final class Programs {
  private Programs() {}

  public static void main(String[] args) throws Exception {
    Fencekv kv = Fencekv.fromEnvironment();
    List<String> rest = List.of(args).subList(1, args.length);
    switch (args[0]) {
      case "environment" -> useEnvironment(rest);
      case "documents" -> printDocuments(kv, rest);
      case "freeze" -> freeze(kv);
      case "login" -> logInAgain(kv);
      case "supplier" -> logInWithSupplier(System.getenv("TOKEN"));
      default -> throw new IllegalArgumentException(args[0]);
    }
  }

  /** Uses the secret, and then each file, which has a certificate and its key. */
  private static void useEnvironment(List<String> files) {
    var variables = new HashMap<>(System.getenv());
    lockAndWatch(variables);
    for (String file : files) {
      variables.putAll(Map.of("FENCEKV_AUTH_TOKEN", "", "FENCEKV_CERT", file, "FENCEKV_KEY", file));
      lockAndWatch(variables);
    }
  }

  private static void lockAndWatch(Map<String, String> variables) {
    FencekvBuilder builder = Fencekv.builder().environment(variables).timeout(Remote.PATIENCE);
    try (Lease lease = builder.build().lock("app/java")) {
      var before = new Position("", lease.put("app/java", "v").revision() - 1);
      Event event = builder.build().watch("app/", before).iterator().next();
      assertEquals(lease.token(), event.written().get(0).token());
    }
  }

  private static void printDocuments(Fencekv kv, List<String> prefixes) throws IOException {
    for (String prefix : prefixes) {
      System.out.write(Text.utf8(Json.write(JsonParser.parse(kv.document(prefix))) + "\n"));
    }
  }

  private static void freeze(Fencekv kv) throws Exception {
    Lease lease = kv.lock("frozen", LockOptions.defaults().withTtl(Duration.ofSeconds(5)));
    var signal = new CountDownLatch(1);
    lease.onLost(e -> signal.countDown());
    lease.put("frozen", "early");
    System.in.read(); // the input ends while this process is stopped
    boolean held = lease.isHeld();
    assertFalse(held);
    signal.await();
    var e = assertThrows(RefusedException.class, () -> lease.put("frozen", "late"));
    assertEquals("stale_owner", e.code());
  }

  private static void logInAgain(Fencekv kv) throws Exception {
    try (Lease held = kv.lock("java/held")) {
      var event = new FutureTask<>(kv.watch("java/go").iterator()::next);
      new SystemPlatform().start("test", event);
      try (Lease lease = kv.lock("java/queue")) {
        lease.put("java/queue", "v");
      }
      event.get();
      held.put("java/held", "v");
    }
  }

  private static void logInWithSupplier(String token) throws Exception {
    FencekvBuilder builder = Fencekv.builder().environment(System.getenv());
    for (String bad : Arrays.asList(null, "", "hidden word", "hidden".repeat(11_000))) {
      Fencekv kv = builder.loginToken(() -> bad).build();
      var e = assertThrows(UnavailableException.class, () -> kv.put("java/k", "v"));
      assertTrue(e.getMessage().matches(".*token can't be read(?!.*hidden).*"), e.getMessage());
    }
    var calls = new AtomicInteger();
    var clock = new SkewedClock();
    Fencekv kv = builder.loginToken(() -> calls.incrementAndGet() == 2 ? null : token).build(clock);
    kv.put("java/k", "v");
    clock.suspend(Duration.ofHours(2));
    var reads = Stream.generate(() -> new FutureTask<>(() -> kv.get("java/k"))).limit(20).toList();
    reads.forEach(read -> clock.start("test", read));
    for (var read : reads) {
      assertTrue(read.get().isPresent());
    }
    assertEquals(3, calls.get(), "the threads must share one login, and retry a failed one");
  }
}
