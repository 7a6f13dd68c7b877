package io.fencekv;

import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.function.BiConsumer;
import javax.net.ssl.SSLContext;

/** Runs each TLS handshake in a thread, so that a call that gives up can leave it to the next. */
final class Handshakes {
  private static final int MAX_LEFT = 4; // in one lane

  private final Platform platform;
  private final Budget budget;
  private final BiConsumer<Pool.Lane, Connection> keep;
  private final Set<Left> left = ConcurrentHashMap.newKeySet();
  private final Map<Platform.Wire, Endpoint> urgent = new ConcurrentHashMap<>(); // under way

  /** The connections of calls that have given up go to keep. */
  Handshakes(Platform platform, Budget budget, BiConsumer<Pool.Lane, Connection> keep) {
    this.platform = platform;
    this.budget = budget;
    this.keep = keep;
  }

  Connection run(Pool.Lane lane, Platform.Wire wire, SSLContext tls, long deadline)
      throws IOException {
    var result = new CompletableFuture<Connection>();
    wire.setDeadline(platform.running() + Traffic.LINGER);
    try {
      if (lane.reserved()) {
        urgent.put(wire, lane.endpoint());
        budget.begin(lane, wire);
      }
      platform.start("handshake", Loops.surviving(() -> {
        try {
          result.complete(encrypt(lane, wire, tls));
        } catch (IOException | RuntimeException | Error e) {
          wire.close(); // so a repeat fails at once
          result.completeExceptionally(e);
        }
      }));
    } catch (Error e) {
      forget(lane, wire);
      wire.close();
      throw e;
    }
    try {
      return platform.await(result, deadline);
    } catch (ExecutionException e) {
      throw new IOException(Text.reason(e.getCause()), e.getCause());
    } catch (IOException e) {
      leave(lane, wire, result);
      throw e;
    }
  }

  /** Reports whether an urgent handshake with another endpoint is under way. */
  boolean isBusyElsewhere(Endpoint endpoint) {
    return urgent.values().stream().anyMatch(other -> !other.equals(endpoint));
  }

  boolean hasLeft(Pool.Lane lane) {
    return !leftIn(lane).isEmpty();
  }

  /** Waits until one of the handshakes that were left in a lane has ended. */
  void awaitLeft(Pool.Lane lane, long deadline) throws IOException {
    var ends = leftIn(lane).stream().map(Left::ended).toArray(CompletableFuture<?>[]::new);
    try {
      if (ends.length > 0) {
        platform.await(CompletableFuture.anyOf(ends), deadline);
      }
    } catch (ExecutionException e) {
      throw new IOException(Text.reason(e.getCause()), e.getCause());
    }
  }

  void closeLeft() {
    left.stream().filter(each -> !each.ended().isDone()).forEach(each -> each.wire().close());
  }

  private Connection encrypt(Pool.Lane lane, Platform.Wire wire, SSLContext tls)
      throws IOException {
    try {
      wire.encrypt(tls, lane.endpoint());
      return new Connection(wire, tls);
    } finally {
      forget(lane, wire);
    }
  }

  private void forget(Pool.Lane lane, Platform.Wire wire) {
    urgent.remove(wire);
    budget.end(lane, wire);
  }

  private void leave(Pool.Lane lane, Platform.Wire wire, CompletableFuture<Connection> result) {
    if (leftIn(lane).size() >= MAX_LEFT) {
      wire.close();
      return;
    }
    left.add(new Left(lane, wire, result.thenAccept(done -> keep.accept(lane, done))));
  }

  private List<Left> leftIn(Pool.Lane lane) {
    left.removeIf(each -> each.ended().isDone());
    return left.stream().filter(each -> each.lane().equals(lane)).toList();
  }

  private record Left(Pool.Lane lane, Platform.Wire wire, CompletableFuture<Void> ended) {}
}
