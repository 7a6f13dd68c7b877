package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;

/** If these fail, a program runs with other settings than the store has. */
class BinderTest {
  @Test
  void bindsWithoutRounding() throws IOException {
    var want = new Config(9007199254740993L, "12e45", true, TimeUnit.DAYS, Optional.empty(),
        List.of(Duration.ofMillis(90_500), Duration.ofHours(1)), Map.of("a/b", new Port(80)));
    assertEquals(want, bind(Config.class, "{'id':9007199254740993, 'GIT_HASH':12e45, 'on':'true',"
        + "'unit':'days', 'waits':['1m30.5s','PT1H'], 'ports':{'a\\/b':{'port':'80'}}, 'x':null}"));
  }

  @Test
  void namesTheKeyButNotTheValue() {
    for (String value : List.of("'hidden'", "1.5", "2147483648", "1e999999999", "[1]", "true")) {
      assertFails("\"app/port\" is not a valid int", "{'port':" + value + "}");
    }
    assertFails("\"app/port\" is missing", "{}");
    assertFails("\"app\" is invalid: too low", "{'port':0}");
    assertFails("\"app\" has several keys for one component: [Port, PORT]", "{'Port':1,'PORT':2}");
  }

  @Test
  void flatNamesLeaveOtherKeysAlone() throws IOException {
    var alone = new Flat(Optional.empty(), Optional.of(1), Optional.empty(), Optional.empty());
    assertEquals(alone, bind(Flat.class, "{'DB_PORT':1, 'db.old':2, 'hosts_b':3, 'ids.on':true}"));
    var whole = bind(Flat.class, "{'hosts':{'a.example':{'port':1}}, 'ids':'', 'dbPort':''}");
    assertEquals(new Flat(Optional.empty(), Optional.empty(),
        Optional.of(Map.of("a.example", new Port(1))), Optional.of(List.of())), whole);
    for (String ids : List.of("'ids[0]':1,'ids[2]':3", "'ids':'1,,2'", "'ids':'[1 2]'")) {
      assertThrows(DocumentException.class, () -> bind(Flat.class, "{" + ids + "}"), ids);
    }
  }

  @Test
  void mapsKeepTheirNames() throws IOException {
    assertEquals(new Routes(Map.of("[::1]:80", List.of(1))),
        bind(Routes.class, "{'routes':{'[::1]:80':[1]}, 'ROUTES_FILE':'f'}"));
  }

  @Test
  void flatNamesOfOneSectionCostLinearWork() {
    assertEquals(10, allocationForRoutes(2000) / allocationForRoutes(200), 5);
  }

  @Test
  void damagedJsonIsNoDocument() {
    for (String text : List.of("", "[]", "{", "{}x", "{'a':1,}", "{'a':01}", "{'a':'\\x'}",
        "{'a':[1 2]}", "{'a':'\\u12'}", "[".repeat(100_000))) {
      assertThrows(IOException.class, () -> bind(Port.class, text));
    }
  }

  private static double allocationForRoutes(int count) {
    var fields = new HashMap<String, Object>();
    for (int i = 0; i < count; i++) {
      fields.put("routes.eu[" + i + "]", "1");
    }
    var want = new Routes(Map.of("eu", Collections.nCopies(count, 1)));
    return Allocation.of(
        () -> assertEquals(want, Binder.bind("app/", new Json(fields), Routes.class)));
  }

  private static void assertFails(String message, String text) {
    var e = assertThrows(DocumentException.class, () -> bind(Port.class, text));
    assertEquals(message, e.getMessage());
  }

  private static <T> T bind(Class<T> type, String text) throws IOException {
    return Binder.bind("app/", Json.parse(Text.utf8(text.replace('\'', '"'))), type);
  }

  private record Config(long id, String gitHash, boolean on, TimeUnit unit, Optional<URI> proxy,
      List<Duration> waits, Map<String, Port> ports) {}

  private record Flat(Optional<Port> db, Optional<Integer> dbPort,
      Optional<Map<String, Port>> hosts, Optional<List<Integer>> ids) {}

  private record Routes(Map<String, List<Integer>> routes) {}

  private record Port(int port) {
    Port {
      if (port < 1) {
        throw new IllegalArgumentException("too low");
      }
    }
  }
}
