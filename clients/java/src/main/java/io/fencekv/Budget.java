package io.fencekv;

import java.util.HashMap;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Limits how often a client replaces a connection because that is slow. The node may be overloaded,
 * and a handshake costs it more than many calls. A dial that reaches no node costs nothing,
 * and neither does a connection on which a node responds quickly.
 */
final class Budget {
  private static final long SIZE = 4; // enough for one failover
  private static final long REFILL = 15_000; // for one connection
  private static final long SLOW_AFTER = 1000;

  private final Platform platform;

  // Guarded by this. The copies, urgent requests and urgent handshakes that await a response.
  private final Map<Pool.Lane, Map<Object, Debt>> debts = new HashMap<>();
  private long fullAt;
  private long allTokensUntil = Long.MIN_VALUE;

  Budget(Platform platform) {
    this.platform = platform;
    this.fullAt = platform.monotonic();
  }

  /** Reports whether a connection may be replaced. The last token is for other endpoints. */
  synchronized boolean hasToken() {
    return has(platform.monotonic() < allTokensUntil ? 1 : 2);
  }

  /** Frees the last token for a while, because replacements help and there is no other endpoint. */
  synchronized void freeLastToken() {
    allTokensUntil = platform.monotonic() + REFILL;
  }

  /** Takes a token for a replacement, and reports whether the ticket has one now. */
  synchronized boolean spend(Ticket ticket) {
    if (ticket.paidAt().isEmpty() && hasToken() && borrow()) {
      ticket.addToken(platform.running());
    }
    return ticket.paidAt().isPresent();
  }

  synchronized void refund(Ticket ticket) {
    if (ticket.removeToken()) {
      fullAt -= REFILL;
    }
  }

  /** Reports whether a response at this moment shows that its node is not overloaded. */
  boolean isQuick(long began) {
    return platform.running() - began < SLOW_AFTER;
  }

  /** Is like spend, for a handshake while one with another endpoint is under way. */
  synchronized boolean borrow() {
    if (!has(1)) {
      return false;
    }
    fullAt = Math.max(fullAt, platform.monotonic()) + REFILL;
    return true;
  }

  /** Gives a token back, unless the handshake has taken long. */
  synchronized void repay(long took) {
    if (took < SLOW_AFTER) {
      fullAt -= REFILL;
    }
  }

  /** Reports whether another urgent connection to an endpoint costs a token. */
  synchronized boolean isSlow(Endpoint endpoint) {
    long now = platform.running();
    return urgentDebts(endpoint).anyMatch(debt -> debt.slowAt <= now);
  }

  /** Returns the monotonic time at which the latest work began that is silent in a lane. */
  synchronized long silentSince(Pool.Lane lane) {
    long now = platform.running();
    return debtsIn(lane).values().stream().filter(debt -> debt.slowAt <= now)
        .mapToLong(debt -> debt.began).max().orElse(Long.MIN_VALUE);
  }

  /** Makes an endpoint slow at once, if it owes a response. */
  synchronized void markSlow(Endpoint endpoint) {
    urgentDebts(endpoint).forEach(debt -> debt.slowAt = Long.MIN_VALUE);
  }

  synchronized void begin(Pool.Lane lane, Object work) {
    debtsIn(lane).put(work, new Debt());
  }

  synchronized void end(Pool.Lane lane, Object work) {
    debtsIn(lane).remove(work);
  }

  /** Notes a response of a node. A handshake or an error may come from a proxy. */
  synchronized void noteResponse(Endpoint endpoint) {
    urgentDebts(endpoint).forEach(debt -> debt.overtaken = true);
  }

  private boolean has(long tokens) {
    return fullAt - platform.monotonic() <= (SIZE - tokens) * REFILL;
  }

  /** Returns those that have begun since the last response at an endpoint. */
  private Stream<Debt> urgentDebts(Endpoint endpoint) {
    var lane = Pool.Lane.of(endpoint, Traffic.URGENT);
    return debtsIn(lane).values().stream().filter(debt -> !debt.overtaken);
  }

  private Map<Object, Debt> debtsIn(Pool.Lane lane) {
    return debts.computeIfAbsent(lane, unused -> new HashMap<>());
  }

  private final class Debt {
    final long began = platform.monotonic();
    long slowAt = platform.running() + SLOW_AFTER;
    boolean overtaken; // the endpoint has responded to something else
  }
}
