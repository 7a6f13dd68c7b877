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
import java.util.concurrent.ExecutionException;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/** Opens connections, and keeps idle ones. */
final class Pool {
  private static final long CONNECT_TIMEOUT = 3000;
  private static final long IDLE_TIMEOUT = 60_000; // below the node's, so no write meets its close
  private static final long UNUSED_TIMEOUT = 4000; // a node waits 5 s for the first request
  private static final int MAX_IDLE = 64; // in one lane
  private static final int MAX_ADDRESSES = 32; // of one name

  private final Platform platform;
  private final Supplier<SSLContext> tls;
  private final Map<String, List<InetAddress>> addresses = new ConcurrentHashMap<>();
  private final SharedWork<String, InetAddress[]> lookups;
  private final Budget budget;
  private final Handshakes handshakes;
  private final Set<Connection> inBackground = ConcurrentHashMap.newKeySet(); // await a response

  // Guarded by this.
  private final Map<Lane, Deque<Idle>> idle = new HashMap<>();
  private boolean closed;

  Pool(Platform platform, Supplier<SSLContext> tls) {
    this.platform = platform;
    this.tls = tls;
    this.lookups = new SharedWork<>(platform, "lookup");
    this.budget = new Budget(platform);
    this.handshakes = new Handshakes(platform, budget, this::putBack);
  }

  Budget budget() {
    return budget;
  }

  /** Never waits for the connection of another call. */
  Connection connect(Lane lane, long deadline) throws IOException {
    Connection kept = reuse(lane);
    return kept != null ? kept : dial(lane, false, deadline);
  }

  /** Is like connect, but obeys the rules of the traffic. A failure says that it must skip. */
  Connection connect(Endpoint endpoint, Traffic traffic, long deadline)
      throws IOException, Failure {
    Lane lane = Lane.of(endpoint, traffic);
    boolean slow = traffic == Traffic.URGENT && budget.isSlow(endpoint);
    if (slow && budget.hasToken()) {
      drop(lane); // behind a load balancer, they may all lead to the same frozen node
      return dial(lane, true, deadline);
    }
    Connection kept = reuse(lane);
    if (kept == null && traffic != Traffic.ORDINARY && handshakes.hasLeft(lane)) {
      if (traffic == Traffic.PROMPT && budget.hasToken()) {
        return dial(lane, true, deadline);
      }
      handshakes.awaitLeft(lane, connectLimit(deadline));
      kept = reuse(lane);
    }
    if (kept == null && slow) {
      String why = endpoint.url() + " has not responded to earlier requests";
      throw new Failure(Failure.Kind.PASSING, false, why, null);
    }
    return kept != null ? kept : dial(lane, false, deadline);
  }

  /** Sends a request, and reads its response up to the body. */
  Head exchange(Connection connection, Endpoint endpoint, Traffic traffic, byte[] request)
      throws IOException {
    if (traffic != Traffic.ORDINARY) {
      inBackground.add(connection);
    }
    if (traffic == Traffic.URGENT) {
      budget.begin(endpoint, connection);
    }
    try {
      Head head = connection.exchange(request);
      budget.noteResponse(endpoint);
      return head;
    } finally {
      budget.end(endpoint, connection);
      inBackground.remove(connection);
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
    Deque<Idle> dropped;
    synchronized (this) {
      dropped = idle.remove(lane);
    }
    if (dropped != null) {
      dropped.forEach(each -> each.connection().close());
    }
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
    return endpoint.isNumeric() ? 1 : addresses.getOrDefault(endpoint.host(), List.of()).size();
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

  private Connection dial(Lane lane, boolean replaces, long deadline) throws IOException {
    Endpoint endpoint = lane.endpoint();
    SSLContext context = endpoint.hasTls() ? tls.get() : null;
    InetAddress address = resolve(endpoint, deadline);
    long limit = connectLimit(deadline);
    Platform.Wire wire = platform.connect(endpoint, address, limit);
    // An overloaded cluster must not get a handshake at each node for free.
    boolean borrows = !replaces && lane.reserved() && handshakes.isBusyElsewhere(endpoint);
    if (replaces && !budget.spend() || borrows && !budget.borrow()) {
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

  private InetAddress resolve(Endpoint endpoint, long deadline) throws IOException {
    String host = endpoint.host();
    if (endpoint.isNumeric()) {
      return InetAddress.getByName(host);
    }
    try {
      var lookup = lookups.start(host, () -> InetAddress.getAllByName(host));
      List<InetAddress> found = List.of(platform.await(lookup, deadline));
      // Known addresses keep their order, because many DNS servers shuffle theirs.
      var known = addresses.getOrDefault(host, List.of()).stream().filter(found::contains);
      var all = Stream.concat(known, found.stream()).distinct().limit(MAX_ADDRESSES).toList();
      addresses.put(host, all);
      return all.get(endpoint.index() % all.size());
    } catch (ExecutionException e) {
      throw new IOException("can't look up " + Text.reason(e.getCause()), e.getCause());
    }
  }

  /** Calls that share connections. Renewals have reserved ones, so they need no handshake. */
  record Lane(Endpoint endpoint, boolean reserved) {
    static Lane of(Endpoint endpoint, Traffic traffic) {
      return new Lane(endpoint, traffic == Traffic.URGENT);
    }
  }

  private record Idle(Connection connection, Platform.Moment since) {}
}
