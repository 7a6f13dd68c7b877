package io.fencekv;

import java.util.HashMap;
import java.util.Map;

/**
 * Limits how often a client replaces a connection because that is slow. The node may be overloaded,
 * and a handshake costs it more than many calls. A dial that reaches no node costs nothing.
 */
final class Budget {
  private static final long SIZE = 4; // enough for one failover
  private static final long REFILL = 15_000; // for one connection
  private static final long SLOW_AFTER = 1000;

  private final Platform platform;

  // Guarded by this. The urgent requests and handshakes that have begun since the last response at
  // their endpoint, and when each makes that slow.
  private final Map<Endpoint, Map<Object, Long>> unanswered = new HashMap<>();
  private long fullAt;

  Budget(Platform platform) {
    this.platform = platform;
    this.fullAt = platform.monotonic();
  }

  /** Reports whether a connection may be replaced. The last token is for other endpoints. */
  synchronized boolean hasToken() {
    return has(2);
  }

  /** Takes a token for a replacement, and reports whether there was one. */
  synchronized boolean spend() {
    return hasToken() && borrow();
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
    return unansweredAt(endpoint).values().stream().anyMatch(slowAt -> slowAt <= now);
  }

  /** Makes an endpoint slow at once, if it owes a response. */
  synchronized void markSlow(Endpoint endpoint) {
    unansweredAt(endpoint).replaceAll((work, slowAt) -> Long.MIN_VALUE);
  }

  synchronized void begin(Endpoint endpoint, Object work) {
    unansweredAt(endpoint).put(work, platform.running() + SLOW_AFTER);
  }

  synchronized void end(Endpoint endpoint, Object work) {
    unansweredAt(endpoint).remove(work);
  }

  synchronized void noteResponse(Endpoint endpoint) {
    unansweredAt(endpoint).clear();
  }

  private boolean has(long tokens) {
    return fullAt - platform.monotonic() <= (SIZE - tokens) * REFILL;
  }

  private Map<Object, Long> unansweredAt(Endpoint endpoint) {
    return unanswered.computeIfAbsent(endpoint, unused -> new HashMap<>());
  }
}
