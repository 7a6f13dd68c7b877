package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;

/** If these fail, a fleet costs a slow cluster so many handshakes that it stays down. */
class TrafficTest extends Story {
  private static final Duration USUAL_TIMEOUT = Duration.ofSeconds(10);

  private final Observer platform = new Observer();

  @Test
  void followerHasTwoConnections() {
    String own = gate.endpoints()[0];
    String leader = NODE.gate().endpoints()[0];
    gate.send("faults",
        List.of(Map.of("do", "pass", "times", -1, "header", Map.of("Fencekv-Leader", leader))));
    long first = other.put(key, "1").revision();
    var builder = gate.client().endpoints(own, leader, NODE.gate().endpoints()[0]);
    try (Fencekv instance = builder.build(platform)) {
      instance.config(ConfigOptions.of(prefix), ConfigDocument::toMap);
      awaitReport(first);
      awaitReport(other.put(key, "2", WriteOption.now()).revision()); // a probation needs the clock
      assertEquals(Set.of(own), Set.copyOf(platform.dials));
      assertTrue(platform.dials.size() <= 2, platform.dials.toString());
    }
  }

  @Test
  void lateGrantTakesEffectSoon() {
    for (Pace pace : List.of(Pace.ofReport(platform), Pace.urgent(platform, 4500))) {
      Backoff pauses = pace.refusalPauses();
      for (int i = 0; i < 100; i++) {
        long pause = pauses.next();
        assertTrue(pause < 28_000, pause + " ms");
      }
    }
  }

  @Test
  void slowReadOfAFollowerKeepsItsConnection() throws Exception {
    try (Fencekv instance = gate.client().timeout(USUAL_TIMEOUT).build(platform)) {
      giveUpOnRead(instance);
      gate.send("release", Map.of());
      platform.awaitNoThreads();
      instance.get(key);
      assertEquals(1, platform.dials.size());
    }
  }

  @Test
  void closeEndsARequestThatNobodyAwaits() throws Exception {
    try (Fencekv instance = gate.client().timeout(USUAL_TIMEOUT).build(platform)) {
      giveUpOnRead(instance);
    }
    platform.awaitNoThreads();
  }

  @Test
  void callLeavesItsHandshakeToTheNext() throws Exception {
    try (var node = new SlowNode(); Fencekv instance = node.client().build(platform)) {
      node.giveUpOnPut(instance);
      node.proceed.countDown();
      platform.awaitNoThreads();
      assertEquals(Optional.empty(), instance.get(key));
      assertEquals(1, platform.dials.size());
    }
  }

  @Test
  void followerWaitsForTheHandshakeThatWasLeft() throws Exception {
    try (var node = new SlowNode(); Fencekv instance = node.client().build(platform)) {
      node.giveUpOnPut(instance);
      Nodes patient = instance.caller().nodes().as(Traffic.PATIENT);
      var next = new FutureTask<>(
          () -> patient.open(Call.status(), patient.routes().home(), Long.MAX_VALUE));
      var thread = new Thread(next);
      thread.start();
      Remote.await(() -> thread.getState() == Thread.State.TIMED_WAITING);
      node.proceed.countDown();
      next.get().connection().close();
      assertEquals(1, platform.dials.size());
    }
  }

  @Test
  void slowHandshakesAtSeveralNodesComeFromTheBudget() throws Exception {
    SSLContext tls = SSLContext.getDefault();
    var pool = new Pool(platform, List.of(), () -> tls);
    var refused = new ArrayList<Boolean>();
    try (var frozen = new ServerSocket(0, 10, InetAddress.getByName("127.0.0.1"))) {
      for (int i = 0; i < 6; i++) {
        var node = new Endpoint("https://n" + i, "127.0.0.1", frozen.getLocalPort(), 0);
        int before = platform.threads.get();
        Future<?> dial =
            inThread(() -> pool.connect(node, Traffic.URGENT, Ticket.ofCopy(), Long.MAX_VALUE));
        Remote.await(() -> dial.isDone() || platform.threads.get() > before);
        refused.add(dial.isDone());
      }
    }
    assertEquals(List.of(false, false, false, false, false, true), refused);
  }

  private void giveUpOnRead(Fencekv instance) throws Exception {
    gate.fault("hold-answer", "GET /v1/kv");
    interrupt(nodeHasAnswered("GET /v1/kv"), () -> instance.follow(prefix));
  }

  private void awaitReport(long revision) {
    Call rollout = new Call("GET", "rollouts/", prefix);
    Remote.await(() -> other.caller().run(rollout).json().objects("consumers").stream().anyMatch(
        each -> "healthy".equals(each.text("state")) && each.number("revision") >= revision));
  }

  /** Has real sockets, which it counts. Its clocks stand still, so a busy machine adds none. */
  private static final class Observer extends SystemPlatform {
    final List<String> dials = new CopyOnWriteArrayList<>();
    final AtomicInteger threads = new AtomicInteger();

    @Override
    public long monotonic() {
      return 0;
    }

    @Override
    public long wall() {
      return 0;
    }

    @Override
    public Wire connect(Endpoint endpoint, InetAddress address, long deadline) throws IOException {
      dials.add(endpoint.url());
      return super.connect(endpoint, address, deadline);
    }

    @Override
    public void start(String name, Runnable task) {
      threads.incrementAndGet();
      super.start(name, () -> {
        task.run();
        threads.decrementAndGet();
      });
    }

    void awaitNoThreads() {
      Remote.await(() -> threads.get() == 0);
    }
  }

  /** Accepts one connection, and leads it to a node with TLS only once it may proceed. */
  private final class SlowNode implements AutoCloseable {
    final CountDownLatch proceed = new CountDownLatch(1);
    private final Remote cluster = ProtectedClusterTest.CLUSTER;
    private final ServerSocket server = new ServerSocket(0, 5, InetAddress.getByName("127.0.0.1"));
    private volatile boolean hasHello;

    SlowNode() throws IOException {
      try (Fencekv direct = cluster.client().environment(cluster.environment())
          .endpoints(cluster.endpoints()[0]).build()) {
        direct.ping(); // another test may have just restarted the node
      }
      inThread(this::forward);
    }

    FencekvBuilder client() {
      return cluster.client().environment(cluster.environment())
          .endpoints("https://127.0.0.1:" + server.getLocalPort());
    }

    void giveUpOnPut(Fencekv instance) throws Exception {
      WriteOption own = WriteOption.request(Request.of(key)); // so that it needs no base first
      FencekvException e = interrupt(() -> hasHello, () -> instance.put(key, "late", own));
      assertEquals(Outcome.NOT_APPLIED, e.outcome());
    }

    @Override
    public void close() throws IOException {
      proceed.countDown();
      server.close();
    }

    private long forward() throws IOException, InterruptedException {
      Endpoint node = Endpoint.parse(cluster.endpoints()[0], "");
      try (Socket near = server.accept()) {
        server.close();
        int first = near.getInputStream().read();
        hasHello = true;
        proceed.await();
        try (var far = new Socket(Proxy.NO_PROXY)) {
          far.connect(new InetSocketAddress(node.host(), node.port()));
          far.getOutputStream().write(first);
          inThread(() -> far.getInputStream().transferTo(near.getOutputStream()));
          return near.getInputStream().transferTo(far.getOutputStream());
        }
      }
    }
  }
}
