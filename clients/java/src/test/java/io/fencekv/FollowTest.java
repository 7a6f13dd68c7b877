package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;

/** If these fail, a program misses a change, or runs with a bad configuration. */
class FollowTest extends Story {
  @Test
  void watchNeitherMissesNorRepeats() throws Exception {
    gate.send("faults", List.of(Map.of("do", "cut-answer", "match", "GET /v1/watch", "bytes", 30)));
    Watch watch = kv.watch(prefix);
    other.put(key, "1");
    assertEquals(List.of(other.get(key).orElseThrow()), watch.iterator().next().written());
    gate.send("cut", Map.of());
    other.txn(prefix, List.of(Op.delete(key), Op.put(key + 2, "2")));
    assertTrue(watch.iterator().hasNext());
    Watch later = other.watch(prefix, watch.position());
    Event event = watch.iterator().next();
    assertEquals(List.of(key), event.deleted());
    assertEquals(List.of(), event.expired());
    assertEquals("2", event.written().get(0).text());
    assertEquals(event, later.iterator().next());
    gate.send("cut", Map.of());
    assertEquals(event.position(), watch.position());
    assertEquals(other.put(key, "3").revision(), watch.iterator().next().position().revision());
    assertEquals(Outcome.NOT_APPLIED, interrupt(() -> true, watch.iterator()::next).outcome());
  }

  @Test
  void watchShowsAnExpiry() {
    var events = kv.watch(prefix).iterator();
    LockOptions brief = HOUR.withTtl(Duration.ofSeconds(1)).withKey(key, "1");
    other.caller().run(new Call("POST", "acquire/", prefix).json(brief.body())); // never renewed
    assertEquals(List.of(), events.next().expired());
    Event event = events.next();
    assertEquals(List.of(key), event.deleted());
    assertEquals(List.of(key), event.expired());
  }

  @Test
  void changeCopiesTheTreeOnce() {
    var entries = new TreeMap<String, Entry>();
    for (int i = 0; i < 20_000; i++) {
      entries.put(key + i, new Entry(Json.EMPTY));
    }
    var tree = new Tree(entries, new Position("", 1));
    var event = new Event(new Position("", 2), List.of());
    assertEquals(1, Allocation.of(() -> tree.after(event)) / Allocation.of(entries::clone), 0.5);
  }

  @Test
  void recordKeepsItsLastGoodValue() throws Exception {
    assertRefused("key_not_found", () -> kv.follow(prefix, Limits.class));
    other.put(prefix + "max-rps", "1");
    assertEquals(new Limits(1), kv.load(prefix, Limits.class));
    assertEquals("{\"max-rps\":1}\n", kv.document(prefix));
    Live<Limits> live = kv.follow(prefix, Limits.class);
    var seen = new LinkedBlockingQueue<Limits>();
    live.subscribe(limits -> Objects.checkIndex(limits.maxRps(), 2)); // fails later
    live.subscribe(seen::add);
    other.put(prefix + "unused", "1");
    other.put(prefix + "max-rps", "many");
    Remote.await(() -> live.problem().orElse(null) instanceof DocumentException);
    assertEquals(new Limits(1), live.get());
    other.put(prefix + "max-rps", "2");
    assertEquals(List.of(new Limits(1), new Limits(2)), List.of(seen.take(), seen.take()));
    assertEquals(Optional.empty(), live.problem());
  }

  @Test
  void registrationOutlastsRefusals() {
    Lease blocker = other.lock(prefix, HOUR);
    Live<Tree> servers = other.follow(prefix);
    try (Registration server = kv.register(prefix, "web:80", Duration.ofHours(1))) {
      Remote.await(() -> server.problem().orElse(null) instanceof RefusedException);
      assertFalse(server.isListed());
      blocker.close();
      Remote.await(() -> servers.get().entries().containsKey(prefix + "web:80"));
      Remote.await(() -> server.isListed() && server.problem().isEmpty());
    }
    Remote.await(() -> servers.get().entries().isEmpty());
  }

  @Test
  void clusterIsReplaced() {
    kv.put(prefix + "maxRps", "1");
    Registration server = kv.register(prefix, "web:80");
    Remote.await(server::isListed);
    Live<Limits> limits = kv.follow(prefix, Limits.class);
    LiveConfig<Limits> config = kv.config(ConfigOptions.of(prefix), Limits.class);
    Live<Tree> tree = kv.follow(prefix);
    Watch watch = kv.watch(prefix);
    Remote replacement = Remote.startCluster(Map.of());
    try (Fencekv there = replacement.client().build()) {
      there.put(prefix + "maxRps", "2");
      gate.send("reroute", Map.of("endpoints", List.of(replacement.endpoints())));
      assertRefused("compacted", watch.iterator()::next);
      Remote.await(() -> limits.get().maxRps() == 2 && config.get().maxRps() == 2);
      Remote.await(() -> there.caller().run(new Call("GET", "rollouts/", prefix)).json()
          .text("state").equals("healthy"));
      Remote.await(() -> there.get(server.key()).isPresent());
      Remote.await(() -> tree.get().entries().equals(there.list(prefix).entries()));
    }
  }

  private record Limits(int maxRps) {}
}
