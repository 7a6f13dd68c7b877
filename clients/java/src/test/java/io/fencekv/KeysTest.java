package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** If these fail, data changes on its way, or a program learns the wrong outcome. */
class KeysTest extends Story {
  @Test
  void textAndBytesArriveUnchanged() {
    String odd = prefix + "a b+%2F?#&=\"\\é😀";
    byte[] bytes = {0, -1, '\r', '\n'};
    kv.put(odd, bytes, WriteOption.contentType("image/png"), WriteOption.reason("Größe 日本"));
    Entry entry = kv.get(odd).orElseThrow();
    assertArrayEquals(bytes, entry.bytes());
    assertEquals("image/png", entry.contentType());
    assertEquals(Map.of(odd, entry), kv.list(odd).entries());
    assertEquals(Optional.of(entry), kv.getStale(odd));
    Json history = kv.caller().run(new Call("GET", "history", "").query("prefix", prefix)).json();
    assertEquals("Größe 日本", history.objects("changes").get(0).text("reason"));
    kv.txn(prefix, List.of(Op.put(odd, "")));
    assertEquals("", kv.get(odd).orElseThrow().text());
    assertEquals(kv.get(odd).orElseThrow(), kv.list(odd).entries().get(odd));
    assertTrue(kv.delete(odd).isPresent());
    assertEquals(Optional.empty(), kv.delete(odd));
    assertEquals(Optional.empty(), kv.get(odd));
  }

  @Test
  void onlyWritesWithNowAreUrgent() {
    kv.put(key, "1");
    kv.put(key, "2", WriteOption.now());
    kv.txn(prefix, List.of(Op.put(key, "3")), WriteOption.now());
    kv.delete(key, WriteOption.now());
    Json history = kv.caller().run(new Call("GET", "history", "").query("prefix", prefix)).json();
    assertEquals(List.of(true, true, true, false),
        history.objects("changes").stream().map(change -> change.is("now")).toList());
  }

  @Test
  void wrongRevisionOrTokenIsNeverDropped() {
    long revision = kv.put(key, "old").revision();
    List<Op> put = List.of(Op.put(key, "new"));
    for (WriteOption wrong : List.of(WriteOption.ifRevision(-1), WriteOption.token(0),
        WriteOption.token(-1), WriteOption.ifRevision(Long.MIN_VALUE))) {
      assertRefused("invalid_request", () -> kv.put(key, "new", wrong));
      assertRefused("invalid_request", () -> kv.delete(key, wrong));
      assertRefused("invalid_request", () -> kv.txn(prefix, put, wrong));
    }
    assertRefused("invalid_request", () -> kv.txn(prefix, put, WriteOption.ifRevision(revision)));
    assertRefused("invalid_request", () -> kv.txn(prefix, List.of(put.get(0).ifRevision(-1))));
    assertRefused(
        "invalid_request", () -> kv.txn(prefix, List.of(put.get(0), Op.check(key + 2, -1))));
    assertThrows(NullPointerException.class, () -> kv.put(key, "new", (WriteOption) null));
    assertEquals(revision, kv.get(key).orElseThrow().revision());
  }

  @Test
  void badInputChangesNothing() {
    var text = WriteOption.contentType("text/plain");
    assertThrows(IllegalArgumentException.class, () -> kv.delete(key, text));
    assertThrows(IllegalArgumentException.class,
        () -> kv.txn(prefix, List.of(Op.put(key, "")), text));
    assertThrows(IllegalArgumentException.class,
        () -> kv.put(key, "", WriteOption.ifRevision(7), WriteOption.ifRevision(0)));
    var twoLines = WriteOption.reason("one\r\ntwo");
    assertThrows(IllegalArgumentException.class, () -> kv.put(key, "", twoLines));
    assertThrows(IllegalArgumentException.class, () -> kv.put(key + "😀".charAt(0), ""));
    assertRefused("invalid_request", () -> kv.put(key + "/../x", ""));
    assertRefused("invalid_request", () -> kv.get(""));
    assertRefused("too_large", () -> other.put(key, new byte[16 << 20]));
    assertRefused("invalid_request",
        () -> kv.txn(prefix, List.of(Op.put(key, "")), WriteOption.ifRevision(1)));
    assertEquals(Map.of(), other.list(prefix).entries());
  }

  @Test
  void conditionsHoldForAllOperations() {
    long revision = kv.put(key, "1", WriteOption.ifRevision(0)).revision();
    assertRefused("revision_mismatch", () -> kv.put(key, "2", WriteOption.ifRevision(0)));
    Op put = Op.put(key + 2, "{}").ifRevision(0).withContentType("application/json");
    assertRefused("revision_mismatch", () -> kv.txn(prefix, List.of(put, Op.check(key, 0))));
    kv.txn(prefix, List.of(put, Op.check(key, revision)));
    assertEquals("application/json", kv.get(key + 2).orElseThrow().contentType());
  }

  @Test
  void allPagesShowOneMoment() throws Exception {
    for (int n = 0; n < 1100; n += 100) {
      other.txn(prefix, IntStream.range(n, n + 100).mapToObj(i -> Op.put(key + i, "")).toList());
    }
    gate.fault("hold-answer", "GET /v1/kv");
    Future<Tree> tree = inThread(() -> kv.list(prefix));
    Remote.await(nodeHasAnswered("GET /v1/kv"));
    other.delete(key + 999);
    gate.send("release", Map.of());
    assertEquals(1100, tree.get().entries().size());
  }

  @Test
  void lostResponseWritesOnce() {
    gate.fault("lose-answer", "PUT");
    assertTrue(kv.put(key, "1").replayed());
    assertEquals(1, kv.get(key).orElseThrow().version());
    Request own = Request.of("\"a+b&c\"");
    assertFalse(kv.put(key, "2", WriteOption.request(own)).replayed());
    assertEquals(Outcome.APPLIED, kv.seal(key, own));
  }

  @Test
  void interruptedWriteIsUnknownUntilSealed() throws Exception {
    gate.fault("hold-request", "PUT");
    FencekvException e = interrupt(() -> !gate.requests("PUT").isEmpty(), () -> kv.put(key, ""));
    assertEquals(Outcome.NOT_APPLIED, kv.seal(key, ((UnknownOutcomeException) e).request()));
    gate.send("release", Map.of());
    Remote.await(nodeHasAnswered("PUT"));
    assertEquals(Optional.empty(), kv.get(key));
  }

  @Test
  void loginTokenInPlaceOfItsFileIsNotShown() {
    var variables = Map.of("FENCEKV_LOGIN_TOKEN_FILE", "hidden");
    try (Fencekv client = NODE.client().environment(variables).build()) {
      Throwable e = assertThrows(UnavailableException.class, () -> client.get(key));
      for (; e != null; e = e.getCause()) {
        assertFalse(e.toString().contains("hidden"), e.toString());
      }
    }
  }

  @Test
  void closedIdleConnectionCausesNoDoubt() {
    other.lock(key, HOUR);
    kv.get(key);
    gate.send("cut", Map.of());
    assertRefused("token_required", () -> kv.put(key, ""));
  }
}
