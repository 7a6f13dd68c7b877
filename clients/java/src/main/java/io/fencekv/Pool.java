package io.fencekv;

import java.io.IOException;
import java.net.InetAddress;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/** Opens connections, and keeps idle ones. No call ever waits for the connection of another. */
final class Pool {
  private static final long CONNECT_TIMEOUT = 3000;
  private static final long IDLE_TIMEOUT = 60_000; // below the node's, so no write meets its close
  private static final int MAX_IDLE = 64; // in one lane
  private static final int MAX_ADDRESSES = 32; // of one name

  private final Platform platform;
  private final Supplier<SSLContext> tls;
  private final Map<String, List<InetAddress>> addresses = new ConcurrentHashMap<>();
  private final SharedWork<String, InetAddress[]> lookups;

  // Guarded by this.
  private final Map<Lane, Deque<Idle>> idle = new HashMap<>();
  private boolean closed;

  Pool(Platform platform, Supplier<SSLContext> tls) {
    this.platform = platform;
    this.tls = tls;
    this.lookups = new SharedWork<>(platform, "lookup");
  }

  Connection connect(Lane lane, long deadline) throws IOException {
    Endpoint endpoint = lane.endpoint();
    SSLContext context = endpoint.hasTls() ? tls.get() : null;
    for (Idle next = pollIdle(lane); next != null; next = pollIdle(lane)) {
      if (platform.since(next.since()) < IDLE_TIMEOUT && next.connection().isReusable(context)) {
        return next.connection();
      }
      next.connection().close();
    }
    InetAddress address = resolve(endpoint, deadline);
    long limit = Math.min(deadline, platform.running() + CONNECT_TIMEOUT);
    return new Connection(platform.connect(endpoint, address, context, limit), context);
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

  void close() {
    List<Lane> lanes;
    synchronized (this) {
      closed = true;
      lanes = List.copyOf(idle.keySet());
    }
    lanes.forEach(this::drop);
  }

  /** Returns how many addresses a host had at its last lookup, or 0 before the first. */
  int countAddresses(Endpoint endpoint) {
    return endpoint.isNumeric() ? 1 : addresses.getOrDefault(endpoint.host(), List.of()).size();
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
  record Lane(Endpoint endpoint, boolean reserved) {}

  private record Idle(Connection connection, Platform.Moment since) {}
}
