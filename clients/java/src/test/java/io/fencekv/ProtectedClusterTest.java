package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** If these fail, secrets reach the wrong server, or a failover or a new credential ends a job. */
class ProtectedClusterTest {
  static final Remote CLUSTER =
      Remote.startCluster(Map.of("nodes", 3, "access", true, "tls", true));

  private final SkewedClock clock = new SkewedClock();
  private final FencekvBuilder builder = CLUSTER.client().caCertificate(CLUSTER.tlsFile("ca.pem"));

  @Test
  void leaderIsKilled() throws Exception {
    builder.environment(CLUSTER.environment());
    var endpoints = new ArrayList<>(List.of(CLUSTER.endpoints()));
    int leader;
    try (Fencekv kv = builder.build()) {
      Head head = kv.caller().run(new Call("PUT", "kv/", "start")).head();
      leader = endpoints.indexOf(head.text("Fencekv-Leader"));
    }
    Collections.rotate(endpoints, -leader); // so that the watch is there, too
    try (Fencekv kv = builder.endpoints(String.join(",", endpoints)).build(clock)) {
      Lease lease = kv.lock("job/", Story.HOUR);
      Future<Lease> waiter = Story.inThread(() -> kv.lock("job/", Story.HOUR));
      Iterator<Event> events = kv.watch("job/").iterator();
      lease.put("job/n", "1");
      assertEquals(1, events.next().written().get(0).version());
      Future<?> kill = Story.inThread(() -> CLUSTER.send("kill", Map.of("node", leader)));
      for (int version = 2, afterKill = 0; afterKill < 3; version++) {
        afterKill += kill.isDone() ? 1 : 0;
        long revision = lease.put("job/n", "v").revision();
        Entry entry = events.next().written().get(0);
        assertEquals(version, entry.version());
        assertEquals(revision, entry.revision());
      }
      kill.get();
      Story.assertRenews(clock, lease);
      lease.close();
      assertTrue(waiter.get().token() > lease.token());
    } finally {
      CLUSTER.send("start", Map.of("node", leader));
    }
  }

  @Test
  void serverMustProveItsName() throws IOException {
    var platform = new SystemPlatform();
    var trusting = new Certificates(platform, CLUSTER.tlsFile("ca.pem"), null, null);
    try (Fencekv stranger = CLUSTER.client().build()) {
      var e = assertThrows(UnavailableException.class, () -> stranger.put("k", ""));
      assertTrue(e.getMessage().contains("PKIX"), e.getMessage());
    }
    Endpoint right = Endpoint.parse(CLUSTER.endpoints()[0], "");
    Endpoint wrong = Endpoint.parse("other.invalid:" + right.port(), "https");
    InetAddress node = InetAddress.getByName(right.host());
    Platform.Wire accepted = platform.connect(right, node, Long.MAX_VALUE);
    accepted.encrypt(trusting.get(), right);
    accepted.close();
    Platform.Wire refused = platform.connect(wrong, node, Long.MAX_VALUE);
    var e = assertThrows(IOException.class, () -> refused.encrypt(trusting.get(), wrong));
    refused.close();
    assertTrue(e.getMessage().contains("other.invalid"), e.getMessage());
  }

  @Test
  void applicationHasItsOwnContext() throws Exception {
    CLUSTER.command("access", "grant", "web", "web/", "read,write");
    SSLContext own = new Certificates(new SystemPlatform(), CLUSTER.tlsFile("ca.pem"),
        CLUSTER.tlsFile("clients/web/cert.pem"), CLUSTER.tlsFile("clients/web/key.pem")).get();
    String withoutScheme = String.join(",", CLUSTER.endpoints()).replace("https://", "");
    try (Fencekv kv = CLUSTER.client().endpoints(withoutScheme).sslContext(own).build()) {
      kv.put("web/own", "v");
      Story.assertRefused("forbidden", () -> kv.get("k"));
    }
    try (Fencekv stranger = builder.sslContext(SSLContext.getDefault()).build()) {
      var e = assertThrows(UnavailableException.class, () -> stranger.put("k", ""));
      assertTrue(e.getMessage().contains("PKIX"), e.getMessage());
    }
    assertThrows(IllegalArgumentException.class, builder.environment(CLUSTER.environment())::build);
    SSLContext unready = SSLContext.getInstance("TLS");
    assertThrows(IllegalArgumentException.class, () -> builder.sslContext(unready));
  }

  @Test
  void secretIsReplaced(@TempDir Path folder) throws Exception {
    Path file = folder.resolve("secret");
    CLUSTER.command("access", "grant", "bill", "bill/", "read,write,lock");
    CLUSTER.command("access", "secret", "bill", file);
    try (Fencekv kv = builder.authTokenFile(file).build(clock);
        Lease lease = kv.lock("bill/", Story.HOUR)) {
      Story.assertRefused("forbidden", () -> kv.get("k"));
      String old = Files.readString(file).strip();
      CLUSTER.command("access", "secret", "bill", file);
      CLUSTER.command("access", "revoke", old);
      Story.assertRenews(clock, lease);
    }
  }

  @Test
  void certificateIsReplaced(@TempDir Path folder) throws Exception {
    CLUSTER.command("access", "grant", "web", "web/", "read,write");
    CLUSTER.command("access", "grant", "guest", "guest/", "read");
    CLUSTER.command("tls", "init", CLUSTER.tlsFile(""), "--client", "guest");
    Path cert = Files.copy(CLUSTER.tlsFile("clients/guest/cert.pem"), folder.resolve("cert"));
    Path key = Files.copy(CLUSTER.tlsFile("clients/guest/key.pem"), folder.resolve("key"));
    try (Fencekv kv = builder.clientCertificate(cert, key).build(clock)) {
      Files.write(cert, Files.readAllBytes(CLUSTER.tlsFile("clients/web/cert.pem")));
      assertThrows(IllegalArgumentException.class, builder::build, "the key doesn't fit yet");
      clock.freeze(Duration.ofSeconds(1));
      Story.assertRefused("forbidden", () -> kv.get("web/k"));
      Files.write(key, Files.readAllBytes(CLUSTER.tlsFile("clients/web/key.pem")));
      clock.freeze(Duration.ofSeconds(1));
      kv.put("web/k", "v");
    }
  }
}
