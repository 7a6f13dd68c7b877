package io.fencekv;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.Stream;

/**
 * Resolves the names of endpoints. internal/sys/lookup has the same rules.
 *
 * <ol>
 *   <li>A name has one lookup at a time, which outlives the call that began it.
 *   <li>A slow lookup's answer also serves those who ask in the next seconds.
 *   <li>While a lookup is slow, or if it fails, TLS may use the last good addresses. That ends with
 *       "no such name".
 *   <li>An answer replaces those addresses, however late it is.
 * </ol>
 *
 * <p>A call that must wait for a slow lookup begins those of all listed names. Otherwise each of
 * its tries would begin another, and none would see its answer.
 */
final class Lookups {
  private static final long SLOW_AFTER = 200;
  private static final long MAX_FRESH = 30_000; // a pause of the JVM looks like a slow lookup
  private static final int MAX_ADDRESSES = 32; // of one name

  private final Platform platform;
  private final List<Endpoint> named;
  private final Map<String, Name> names = new ConcurrentHashMap<>();

  Lookups(Platform platform, List<Endpoint> listed) {
    this.platform = platform;
    this.named = listed.stream().filter(endpoint -> !endpoint.isNumeric()).toList();
  }

  InetAddress resolve(Endpoint endpoint, long deadline) throws IOException {
    if (endpoint.isNumeric()) {
      return InetAddress.getByName(endpoint.host());
    }
    List<InetAddress> all = nameOf(endpoint).resolve(endpoint.hasTls(), deadline);
    return all.get(endpoint.index() % all.size());
  }

  /** Returns how many addresses a host had in its last answer, or 0 before the first. */
  int countAddresses(Endpoint endpoint) {
    return endpoint.isNumeric() ? 1 : nameOf(endpoint).good.size();
  }

  private Name nameOf(Endpoint endpoint) {
    return names.computeIfAbsent(endpoint.host(), Name::new);
  }

  /**
   * Reports whether a failure means "no such name". Java has no code for that, only the system's
   * text in the user's language. So this compares it with the text for a name that can't exist.
   */
  private boolean isDenial(String host, String failure) {
    if (failure.equals(host)) { // the JVM's cache keeps no reason
      return false;
    }
    // The label is too long for DNS, so no query is sent. It is new, so no cache has it.
    String impossible = UUID.randomUUID().toString().repeat(2) + ".invalid";
    try {
      platform.lookUp(impossible);
      return false;
    } catch (UnknownHostException sample) {
      String denial = String.valueOf(sample.getMessage()).replace(impossible, host);
      return failure.equals(denial);
    }
  }

  private record Query(Future<List<InetAddress>> answer, long slowAt) {}

  private final class Name {
    private final String host;
    private Query latest; // guarded by this

    // Only the lookup under way changes these.
    private volatile List<InetAddress> good = List.of();
    private volatile boolean exists;
    private volatile long freshUntil = Long.MIN_VALUE;

    Name(String host) {
      this.host = host;
    }

    List<InetAddress> resolve(boolean verified, long deadline) throws IOException {
      Query query = joinOrStart(this::ask);
      try {
        return await(query, Math.min(query.slowAt(), deadline));
      } catch (IOException slowOrFailed) {
        if (verified && exists) {
          return good;
        }
      }
      if (!query.answer().isDone() && platform.running() >= query.slowAt()) {
        named.stream().map(Lookups.this::nameOf).forEach(name -> name.joinOrStart(name::ask));
      }
      return await(query, deadline);
    }

    private synchronized Query joinOrStart(Callable<List<InetAddress>> lookup) {
      boolean underWay = latest != null && !latest.answer().isDone();
      if (!underWay && platform.monotonic() >= freshUntil) {
        var task = new FutureTask<>(lookup);
        platform.start("lookup", task);
        latest = new Query(task, platform.running() + SLOW_AFTER);
      }
      return latest;
    }

    private List<InetAddress> await(Query query, long deadline) throws IOException {
      try {
        return platform.await(query.answer(), deadline);
      } catch (ExecutionException e) {
        throw new IOException("can't look up " + Text.reason(e.getCause()), e.getCause());
      }
    }

    private List<InetAddress> ask() throws UnknownHostException {
      long began = platform.monotonic();
      List<InetAddress> found;
      try {
        found = platform.lookUp(host);
      } catch (UnknownHostException e) {
        if (exists && isDenial(host, String.valueOf(e.getMessage()))) {
          exists = false;
        }
        throw e;
      }
      // Known addresses keep their order, because many DNS servers shuffle theirs.
      Stream<InetAddress> known = good.stream().filter(found::contains);
      good = Stream.concat(known, found.stream()).distinct().limit(MAX_ADDRESSES).toList();
      exists = true;
      long took = platform.monotonic() - began;
      if (took >= SLOW_AFTER) {
        freshUntil = platform.monotonic() + Math.min(2 * took, MAX_FRESH);
      }
      return good;
    }
  }
}
