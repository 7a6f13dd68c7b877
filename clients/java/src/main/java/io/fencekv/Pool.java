package io.fencekv;

import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import javax.net.ssl.SSLContext;

/**
 * Decides whether a connection is opened, kept or retired.
 *
 * <ol>
 *   <li>An idle connection is suspect if its last response is older than a request that is silent.
 *   <li>A try that pays from the budget gets a new connection instead.
 *   <li>If a node responds to that try within a second, it is refunded, and the suspect connections
 *       are retired.
 *   <li>If a copy succeeds within a second, its silent forerunners there are retired and refunded.
 * </ol>
 *
 * <p>A request that somebody still waits for is never retired. It has its own timeout.
 */
final class Pool {
  private static final long CONNECT_TIMEOUT = 3000;
  private static final long IDLE_TIMEOUT = 60_000; // below the node's, so no write meets its close
  private static final long UNUSED_TIMEOUT = 4000; // a node waits 5 s for the first request
  private static final int MAX_IDLE = 64; // in one lane

  private final Platform platform;
  private final Supplier<SSLContext> tls;
  private final Lookups lookups;
  private final Budget budget;
  private final Handshakes handshakes;
  private final Set<Connection> inBackground = ConcurrentHashMap.newKeySet(); // await a response

  // Guarded by this.
  private final Map<Lane, Deque<Idle>> idle = new HashMap<>();
  private boolean closed;

  Pool(Platform platform, List<Endpoint> listed, Supplier<SSLContext> tls) {
    this.platform = platform;
    this.tls = tls;
    this.lookups = new Lookups(platform, listed);
    this.budget = new Budget(platform);
    this.handshakes = new Handshakes(platform, budget, this::putBack);
  }

  Budget budget() {
    return budget;
  }

  /** Never waits for the connection of another call. */
  Connection connect(Lane lane, long deadline) throws IOException {
    Connection kept = reuse(lane);
    return kept != null ? kept : dial(lane, null, deadline);
  }

  /** Is like connect, but obeys the rules of the traffic. A failure says that it must skip. */
  Connection connect(Endpoint endpoint, Traffic traffic, Ticket ticket, long deadline)
      throws IOException, Failure {
    Lane lane = Lane.of(endpoint, traffic);
    boolean slow = traffic == Traffic.URGENT && budget.isSlow(endpoint);
    if (slow && budget.hasToken(lane)) {
      drop(lane); // behind a load balancer, they may all lead to the same frozen node
      return dial(lane, ticket, deadline);
    }
    boolean mayPay = traffic == Traffic.URGENT && budget.hasToken(lane);
    boolean mayReplace = mayPay || ticket.paidAt().isPresent();
    if (mayReplace && nextIdleSince(lane) <= budget.silentSince(lane)) {
      return dial(lane, ticket, deadline);
    }
    Connection kept = reuse(lane);
    if (kept == null && traffic != Traffic.ORDINARY && handshakes.hasLeft(lane)) {
      if (traffic == Traffic.PROMPT && budget.hasToken(lane)) {
        return dial(lane, ticket, deadline);
      }
      handshakes.awaitLeft(lane, connectLimit(deadline));
      kept = reuse(lane);
    }
    if (kept == null && slow) {
      String why = endpoint.url() + " has not responded to earlier requests";
      throw new Failure(Failure.Kind.PASSING, false, why, null);
    }
    return kept != null ? kept : dial(lane, null, deadline);
  }

  /** Sends a request, and reads its response up to the body. */
  Head exchange(Connection connection, Endpoint endpoint, Traffic traffic, Ticket ticket,
      byte[] request) throws IOException {
    Lane lane = Lane.of(endpoint, traffic);
    if (traffic != Traffic.ORDINARY) {
      inBackground.add(connection);
    }
    if (traffic == Traffic.URGENT || ticket.isCopy()) {
      budget.begin(lane, connection);
    }
    ticket.beginWait(connection);
    long began = platform.running();
    Head head;
    boolean retired;
    try {
      head = connection.exchange(request);
    } finally {
      retired = ticket.endWait() == null;
      budget.end(lane, connection);
      inBackground.remove(connection);
    }
    if (retired) {
      throw new IOException("another copy was quicker");
    }
    if (head.isFromNode()) {
      budget.noteSpeed(lane, began, false);
      noteResponse(lane, ticket);
    }
    return head;
  }

  /** Notes the success of a copy. Its forerunners are the earlier ones at the same endpoint. */
  void noteSuccess(Lane lane, long began, List<Ticket> forerunners) {
    budget.noteSpeed(lane, began, !forerunners.isEmpty());
    if (!budget.isQuick(began)) {
      return;
    }
    for (Ticket ticket : forerunners) {
      Connection silent = ticket.endWait();
      if (silent != null) {
        budget.refund(ticket); // a proxy may have sent a replacement to its hung node, too
        silent.close();
      }
    }
  }

  void putBack(Lane lane, Connection connection) {
    connection.setDeadline(platform.running() + IDLE_TIMEOUT + CONNECT_TIMEOUT);
    Idle surplus;
    synchronized (this) {
      Deque<Idle> kept = idle.computeIfAbsent(lane, unused -> new ArrayDeque<>());
      kept.push(new Idle(connection, platform.now()));
      surplus = closed || kept.size() > MAX_IDLE ? kept.removeLast() : null;
    }
    if (surplus != null) {
      surplus.connection().close();
    }
  }

  /** Makes the next try in a lane look its name up, and use a new connection. */
  void drop(Lane lane) {
    closeIdle(lane, Long.MAX_VALUE);
  }

  /** Ends all connections but those of ordinary calls that are under way. */
  void close() {
    List<Lane> lanes;
    synchronized (this) {
      closed = true;
      lanes = List.copyOf(idle.keySet());
    }
    lanes.forEach(this::drop);
    handshakes.closeLeft();
    inBackground.forEach(Connection::close);
  }

  /** Returns how many addresses a host had at its last lookup, or 0 before the first. */
  int countAddresses(Endpoint endpoint) {
    return lookups.countAddresses(endpoint);
  }

  private void noteResponse(Lane lane, Ticket ticket) {
    budget.noteResponse(lane.endpoint());
    if (ticket.paidAt().stream().anyMatch(budget::isQuick)) {
      budget.refund(ticket);
      long silentSince = budget.silentSince(lane);
      closeIdle(Lane.of(lane.endpoint(), Traffic.URGENT), silentSince);
      closeIdle(Lane.of(lane.endpoint(), Traffic.ORDINARY), silentSince);
    }
  }

  /** Closes the connections that were already idle at a monotonic time. */
  private void closeIdle(Lane lane, long time) {
    List<Idle> old;
    synchronized (this) {
      Deque<Idle> kept = idle.getOrDefault(lane, new ArrayDeque<>());
      old = kept.stream().filter(each -> each.since().monotonic() <= time).toList();
      kept.removeAll(old);
    }
    old.forEach(each -> each.connection().close());
  }

  private synchronized long nextIdleSince(Lane lane) {
    Idle next = idle.containsKey(lane) ? idle.get(lane).peek() : null;
    return next == null ? Long.MAX_VALUE : next.since().monotonic();
  }

  /** Returns null if no connection is idle. */
  private Connection reuse(Lane lane) {
    SSLContext context = lane.endpoint().hasTls() ? tls.get() : null;
    for (Idle next = pollIdle(lane); next != null; next = pollIdle(lane)) {
      long timeout = next.connection().isUsed() ? IDLE_TIMEOUT : UNUSED_TIMEOUT;
      if (platform.since(next.since()) < timeout && next.connection().isReusable(context)) {
        return next.connection();
      }
      next.connection().close();
    }
    return null;
  }

  /** The payer is null, unless the connection replaces another. */
  private Connection dial(Lane lane, Ticket payer, long deadline) throws IOException {
    boolean replaces = payer != null;
    Endpoint endpoint = lane.endpoint();
    SSLContext context = endpoint.hasTls() ? tls.get() : null;
    InetAddress address = lookups.resolve(endpoint, deadline);
    long limit = connectLimit(deadline);
    Platform.Wire wire = platform.connect(endpoint, address, limit);
    // An overloaded cluster must not get a handshake at each node for free.
    boolean borrows = !replaces && lane.reserved() && handshakes.isBusyElsewhere(endpoint);
    if (replaces && !budget.spend(lane, payer) || borrows && !budget.borrow()) {
      wire.close();
      throw new IOException("the client still waits for a node that is slow");
    }
    long began = platform.running();
    try {
      return context == null ? new Connection(wire, null)
          : handshakes.run(lane, wire, context, limit);
    } finally {
      if (borrows) {
        budget.repay(platform.running() - began);
      }
    }
  }

  private long connectLimit(long deadline) {
    return Math.min(deadline, platform.running() + CONNECT_TIMEOUT);
  }

  private synchronized Idle pollIdle(Lane lane) {
    return idle.containsKey(lane) ? idle.get(lane).poll() : null;
  }

  /** Calls that share connections. Renewals have reserved ones, so they need no handshake. */
  record Lane(Endpoint endpoint, boolean reserved) {
    static Lane of(Endpoint endpoint, Traffic traffic) {
      return new Lane(endpoint, traffic == Traffic.URGENT);
    }
  }

  private record Idle(Connection connection, Platform.Moment since) {}
}
