package io.fencekv;

import java.util.HashMap;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Limits how often a client replaces a connection because that is slow. The node may be overloaded,
 * and a handshake costs it more than many calls. A dial that reaches no node costs nothing,
 * and neither does a connection on which a node responds quickly.
 *
 * <p>An endpoint is lossy after a copy has quickly overtaken an earlier one there. Its urgent
 * copies then follow each other quickly, and use an allowance first.
 */
final class Budget {
  static final long QUICK_COPY_AFTER = 400; // an endpoint that takes so long is not lossy
  static final int QUICK_COPIES = 6; // for one call, and the size of the allowance

  private static final long SIZE = 4; // enough for one failover
  private static final long LOSSY_FOR = 60_000;
  private static final long SLOW_AFTER = 1000;

  private final Platform platform;

  // Guarded by this. The copies, urgent requests and urgent handshakes that await a response.
  private final Map<Pool.Lane, Map<Object, Debt>> debts = new HashMap<>();
  private final Map<Pool.Lane, Long> lossyUntil = new HashMap<>();
  private final Tokens tokens;
  private final Tokens allowance;

  Budget(Platform platform) {
    this.platform = platform;
    this.tokens = new Tokens(platform, SIZE);
    this.allowance = new Tokens(platform, QUICK_COPIES);
  }

  /** Reports whether a connection may be replaced. The last token is for other endpoints. */
  synchronized boolean hasToken(Pool.Lane lane) {
    return hasAllowance(lane) || tokens.has(2);
  }

  /** Takes a token for a replacement, and reports whether the ticket has one now. */
  synchronized boolean spend(Pool.Lane lane, Ticket ticket) {
    if (ticket.paidAt().isEmpty() && hasToken(lane)) {
      Tokens source = hasAllowance(lane) ? allowance : tokens;
      source.take();
      ticket.addToken(source, platform.running());
    }
    return ticket.paidAt().isPresent();
  }

  synchronized void refund(Ticket ticket) {
    ticket.removeToken().ifPresent(Tokens::giveBack);
  }

  /** Reports whether silence has lately meant a lost request, and not a slow node. */
  synchronized boolean isLossy(Pool.Lane lane) {
    return platform.monotonic() < lossyUntil.getOrDefault(lane, Long.MIN_VALUE);
  }

  /** Notes how long a node's response has taken, and whether it overtook an earlier copy. */
  synchronized void noteSpeed(Pool.Lane lane, long began, boolean overtook) {
    if (platform.running() - began >= QUICK_COPY_AFTER) {
      lossyUntil.remove(lane);
    } else if (overtook && lane.reserved()) {
      lossyUntil.put(lane, platform.monotonic() + LOSSY_FOR);
    }
  }

  /** Reports whether a response at this moment shows that its node is not overloaded. */
  boolean isQuick(long began) {
    return platform.running() - began < SLOW_AFTER;
  }

  /** Is like spend, for a handshake while one with another endpoint is under way. */
  synchronized boolean borrow() {
    if (!tokens.has(1)) {
      return false;
    }
    tokens.take();
    return true;
  }

  /** Gives a token back, unless the handshake has taken long. */
  synchronized void repay(long took) {
    if (took < SLOW_AFTER) {
      tokens.giveBack();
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

  private boolean hasAllowance(Pool.Lane lane) {
    return isLossy(lane) && allowance.has(1);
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
