package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.fencekv.PlayedNetwork.Line;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;

/** If these fail, a program loses its lease behind a proxy or NAT, or floods a slow cluster. */
class ReplacementTest {
  private static final long UNTIL_COPY = 1500; // with both paces

  private final PlayedNetwork network = new PlayedNetwork();
  private final Fencekv kv = Fencekv.builder().endpoints("https://127.0.0.1:1").build(network);
  private final Endpoint node = kv.caller().routes().home();
  private final Budget budget = kv.caller().nodes().pool().budget();
  private final Pace urgent = Pace.urgent(network, 6 * UNTIL_COPY);
  private volatile boolean canceled;

  @AfterEach
  void close() {
    canceled = true;
    kv.close();
  }

  @Test
  void quickReplacementIsRefundedWithThoseThatItOvertakes() throws Exception {
    for (Pace pace : List.of(urgent, Pace.ofReport(network))) {
      Future<?> renewal = beginSilentRenewal(pace);
      nextCopy();
      nextCopy().respond();
      renewal.get();
    }
    assertEquals(4, takeTokens());
  }

  @Test
  void endpointGetsTheAllowanceAfterAQuickReplacement() throws Exception {
    Future<?> renewal = beginSilentRenewal(urgent);
    nextCopy().respond();
    renewal.get();
    var lane = Pool.Lane.of(node, Traffic.URGENT);
    var paid = Stream.generate(Ticket::ofCopy).takeWhile(ticket -> budget.spend(lane, ticket));
    assertEquals(6 + 3, paid.count());
  }

  @Test
  void slowReplacementIsPaidAndRetiresNothing() throws Exception {
    openIdle(Traffic.ORDINARY, 2);
    Future<?> renewal = beginSilentRenewal(urgent);
    Line copy = nextCopy();
    network.pass(1100);
    copy.respond();
    renewal.get();
    assertEquals(network.lines, network.openLines());
    assertEquals(3, takeTokens());
  }

  @Test
  void proxyProvesNothing() {
    send(Traffic.URGENT);
    network.nextRequest();
    network.pass(UNTIL_COPY);
    Future<?> replacement = send(Traffic.URGENT);
    network.nextRequest().respond("502 Bad Gateway");
    assertThrows(ExecutionException.class, replacement::get);
    assertTrue(budget.isSlow(node));
    assertEquals(3, takeTokens());
  }

  @Test
  void renewalRetiresForgottenConnections() throws Exception {
    for (Pace pace : List.of(Pace.ofReport(network), urgent)) {
      openIdle(Traffic.ORDINARY, 3);
      openIdle(Traffic.URGENT, 3);
      List<Line> forgotten = network.openLines();
      Future<?> renewal = beginSilentRenewal(pace);
      Line copy = nextCopy();
      assertFalse(forgotten.contains(copy));
      copy.respond();
      renewal.get();
      assertEquals(List.of(copy), network.openLines());
      network.awaitThreads(0);
      assertTrue(copy.isQuiet(), "the retired copy has counted against the node");
    }
  }

  @Test
  void workingConnectionDoesNotVouchForIdleOnes() throws Exception {
    openIdle(Traffic.URGENT, 3);
    List<Line> forgotten = network.openLines();
    beginSilentRenewal(urgent);
    openIdle(Traffic.ORDINARY, 1);
    assertFalse(forgotten.contains(nextCopy()));
  }

  @Test
  void slowCallOutlastsAReplacement() throws Exception {
    Future<?> call = send(Traffic.ORDINARY);
    Line slow = network.nextRequest();
    Future<?> renewal = beginSilentRenewal(urgent);
    nextCopy().respond();
    renewal.get();
    assertTrue(slow.isQuiet());
    slow.respond();
    call.get();
  }

  @Test
  void canceledRenewalDoesNotCountAgainstTheNode() throws Exception {
    openIdle(Traffic.ORDINARY, 1);
    List<Line> idle = network.openLines();
    Future<?> renewal = beginSilentRenewal(urgent);
    canceled = true;
    renewal.get();
    network.lines.get(1).close();
    network.awaitThreads(0);
    assertEquals(idle, network.openLines());
  }

  private Future<?> beginSilentRenewal(Pace pace) {
    var hedge =
        new Hedge(kv.caller(), pace, (via, to) -> via.sendOnce(Call.status(), to), any -> false);
    Future<?> renewal = inThread(() -> hedge.run(() -> canceled ? 0 : 1, pace::shortPauses));
    network.nextRequest();
    return renewal;
  }

  private Line nextCopy() {
    network.pass(UNTIL_COPY);
    return network.nextRequest();
  }

  private Future<Response> send(Traffic traffic) {
    return inThread(() -> kv.caller().as(traffic).sendOnce(Call.status(), node));
  }

  private void openIdle(Traffic traffic, int count) throws Exception {
    List<Future<Response>> calls = Stream.generate(() -> send(traffic)).limit(count).toList();
    Stream.generate(network::nextRequest).limit(count).toList().forEach(Line::respond);
    for (Future<Response> call : calls) {
      call.get();
    }
  }

  private <T> Future<T> inThread(Callable<T> work) {
    var task = new FutureTask<>(work);
    network.start("test", task);
    return task;
  }

  private int takeTokens() {
    int count = 0;
    while (budget.borrow()) {
      count++;
    }
    return count;
  }
}
