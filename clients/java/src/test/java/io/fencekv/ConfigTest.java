package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** If these fail, a part of a program runs with a document that another part has refused. */
class ConfigTest extends Story {
  private static final Duration MINUTE = Duration.ofMinutes(1);

  private final ConfigOptions options = ConfigOptions.of(prefix);

  @BeforeEach
  void storeFirstValue() {
    other.put(key, "1");
  }

  @Test
  void checksFormOneConsumer() {
    LiveConfig<Settings> config = kv.config(options, Settings.class);
    Supplier<Integer> small = config.addCheck(below(5));
    assertThrows(DocumentException.class, () -> config.addCheck(below(0)));
    other.put(key, "7");
    awaitConsumer("refused", "the program threw java.io.IOException; see its log");
    assertEquals(List.of(1, 1), List.of(config.get().k(), small.get()));
    other.put(key, "hunter2");
    awaitConsumer("refused", "\"Settings/k\" is not a valid int");
    assertTrue(config.problem().orElseThrow() instanceof DocumentException);
    other.put(key, "2");
    awaitConsumer("healthy", "");
    assertEquals(List.of(2, 2), List.of(config.get().k(), small.get()));
    assertEquals(Optional.empty(), config.problem());
    kv.close();
    assertEquals(List.of(), consumers());
    Remote.await(() -> Thread.getAllStackTraces().keySet().stream()
        .noneMatch(thread -> thread.getName().contains(prefix)));
  }

  @Test
  void reportHasNoNameFromInsideAValue() {
    record Quotas(Map<String, Integer> k) {}
    other.put(key, "{}");
    LiveConfig<Quotas> config = kv.config(options, Quotas.class);
    other.put(key, "{\"hunter2\":\"many\"}");
    awaitConsumer("refused", "\"Quotas/k\" has an invalid entry; see the program's log");
    assertTrue(config.problem().orElseThrow().getMessage().contains("Quotas/k/hunter2"));
  }

  @Test
  void listenerRefusesAndCloses() {
    LiveConfig<Integer> config = kv.config(options, below(10));
    awaitConsumer("healthy", ""); // or it may get the next value again when it becomes the canary
    var seen = new CopyOnWriteArrayList<Integer>();
    config.subscribe(seen::add);
    config.subscribe(k -> {
      if (Objects.checkIndex(k, 5) == 2) {
        assertThrows(IllegalStateException.class, () -> config.addCheck(below(3)));
        config.close();
      }
    });
    other.put(key, "7");
    awaitConsumer("refused", "the program threw java.lang.IndexOutOfBoundsException; see its log");
    assertEquals(1, config.get());
    other.put(key, "2");
    Remote.await(() -> consumers().isEmpty());
    assertEquals(List.of(1, 7, 1, 2), seen);
  }

  @Test
  void listenerThatFailsHalfwayGetsThePreviousValue() {
    LiveConfig<Integer> config = kv.config(options, below(10));
    var failing = new CopyOnWriteArrayList<Integer>();
    var later = new CopyOnWriteArrayList<Integer>();
    config.subscribe(k -> {
      failing.add(k);
      Objects.checkIndex(k, 5);
    });
    config.subscribe(later::add);
    other.put(key, "7");
    awaitConsumer("refused", "the program threw java.lang.IndexOutOfBoundsException; see its log");
    assertEquals(List.of(1, 7, 1), failing);
    other.put(key, "1");
    awaitConsumer("healthy", "");
    assertEquals(List.of(1, 7, 1), failing);
    assertEquals(List.of(1), later);
  }

  @Test
  void listenerThatCannotGoBackKeepsTheRefusal() {
    LiveConfig<Integer> config = kv.config(options, below(10));
    var seen = new CopyOnWriteArrayList<Integer>();
    var failure = new AtomicReference<RuntimeException>();
    config.subscribe(k -> {
      seen.add(k);
      if (failure.get() != null) {
        throw failure.get();
      }
    });
    failure.set(new IllegalStateException());
    other.put(key, "7");
    awaitConsumer("refused", "the program threw java.lang.IllegalStateException; see its log");
    failure.set(new ArithmeticException());
    other.put(key, "1");
    awaitConsumer("refused", "the program threw java.lang.ArithmeticException; see its log");
    assertEquals(List.of(1, 7, 1, 1), seen);
    failure.set(null);
    other.put(key, "2");
    awaitConsumer("healthy", "");
    assertEquals(List.of(1, 7, 1, 1, 2), seen);
  }

  @Test
  void earlierListenerThatCannotGoBackIsCalledByTheUndo() {
    LiveConfig<Integer> config = kv.config(options, below(10));
    var seen = new CopyOnWriteArrayList<Integer>();
    config.subscribe(k -> {
      seen.add(k);
      assertFalse(seen.equals(List.of(1, 7, 1)));
    });
    config.subscribe(k -> Objects.checkIndex(k, 5));
    other.put(key, "7");
    awaitConsumer("refused", "the program threw java.lang.IndexOutOfBoundsException; see its log");
    other.put(key, "1");
    awaitConsumer("healthy", "");
    assertEquals(List.of(1, 7, 1, 1), seen);
  }

  @Test
  void documentIsOnTrialUntilReady(@TempDir Path folder) {
    Path cache = folder.resolve("cache.json");
    var config = kv.config(options.withCache(cache).withManualReady(), below(10));
    awaitConsumer("trying", "");
    assertFalse(Files.exists(cache));
    other.put(key, "2");
    assertEquals(1, config.addCheck(below(5)).get());
    config.ready();
    assertTrue(Files.exists(cache));
    awaitConsumer("healthy", "");
    assertEquals(2, config.get());
  }

  @Test
  void closeBeforeReadyIsAFailure() {
    try (var config = kv.config(options.withManualReady(), Settings.class)) {
      assertThrows(DocumentException.class, () -> config.addCheck(below(0)));
      awaitConsumer("refused", "the program threw java.io.IOException; see its log");
    }
    assertEquals(1, gate.requests("POST /v1/release/").size());
    assertEquals(List.of(), gate.requests("DELETE"));
  }

  @Test
  void contactReturnsWithoutAChange() {
    LiveConfig<Integer> config = kv.config(options, below(10));
    gate.send("faults", List.of(
        Map.of("do", "answer", "match", "GET /v1/config", "status", 404, "times", -1)));
    gate.send("cut", Map.of());
    Remote.await(() -> config.problem().isPresent());
    gate.send("faults", List.of());
    Remote.await(() -> config.problem().isEmpty());
    assertTrue(gate.requests("GET /v1/config").stream().anyMatch(r -> r.number("status") == 304));
  }

  @Test
  void refreshHasEarlierWrites() throws Exception {
    LiveConfig<Integer> config = kv.config(options, below(20));
    config.subscribe(k -> assertFalse(Platform.isInterrupted()));
    for (int k = 1; k < 20; k++) {
      var earlier = inThread(() -> config.refresh(MINUTE));
      other.put(key, "" + k, WriteOption.now()); // or a canary would hold it back
      assertEquals(k, config.refresh(MINUTE));
      assertTrue(earlier.get() >= k - 1);
    }
    other.put(key, "20", WriteOption.now());
    assertThrows(DocumentException.class, () -> config.refresh(MINUTE));
    assertEquals(19, config.get());
    config.close();
    var closed = assertThrows(UnavailableException.class, () -> config.refresh(MINUTE));
    assertEquals(ConfigReads.closedError().getMessage(), closed.getMessage());
  }

  @Test
  void refreshDoesNotOutwaitASlowCheck() {
    var checked = new CompletableFuture<Integer>();
    LiveConfig<Integer> config =
        kv.config(options, document -> document.bind(Settings.class).k() == 1 ? 1 : checked.get());
    other.put(key, "2", WriteOption.now());
    assertThrows(UnavailableException.class, () -> config.refresh(Duration.ofMillis(50)));
    checked.complete(2);
    assertEquals(2, config.refresh(MINUTE));
  }

  @Test
  void documentKeepsItsValues() throws IOException {
    String json = "{\"a\":[1,1.10,9223372036854775808,null,true,\"\\ud800\"]}";
    var document = ConfigDocument.in(Json.parse(Text.utf8("{\"document\":" + json + "}")));
    assertEquals(json, document.json());
    assertEquals(Map.of("a", Arrays.asList(1L, new BigDecimal("1.10"), BigInteger.TWO.pow(63), null,
        true, "\ud800")), document.toMap());
    assertEquals("ConfigDocument[a]", document.toString());
  }

  private static ConfigCheck<Integer> below(int limit) {
    return document -> {
      int k = document.bind(Settings.class).k();
      if (k >= limit) {
        throw new IOException(k + " is too much");
      }
      return k;
    };
  }

  private List<String> consumers() {
    return other.caller().run(new Call("GET", "rollouts/", prefix)).json().objects("consumers")
        .stream().map(consumer -> consumer.text("state") + consumer.text("reason")).toList();
  }

  private void awaitConsumer(String state, String reason) {
    Remote.await(() -> consumers().equals(List.of(state + reason)));
  }

  private record Settings(int k) {}
}
