package io.fencekv;

import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicReference;

/** What one try holds: perhaps a token of the budget, and a connection that owes it a response. */
final class Ticket {
  private final boolean copy;
  private final AtomicReference<OptionalLong> paidAt = new AtomicReference<>(OptionalLong.empty());
  private final AtomicReference<Connection> owing = new AtomicReference<>();

  private Ticket(boolean copy) {
    this.copy = copy;
  }

  static Ticket ofTry() {
    return new Ticket(false);
  }

  /** Is for a copy of a hedged call, which shares it with its probe. */
  static Ticket ofCopy() {
    return new Ticket(true);
  }

  boolean isCopy() {
    return copy;
  }

  /** Returns when it got its token, if it has one. */
  OptionalLong paidAt() {
    return paidAt.get();
  }

  void addToken(long now) {
    paidAt.set(OptionalLong.of(now));
  }

  /** Reports whether it had one. */
  boolean removeToken() {
    return paidAt.getAndSet(OptionalLong.empty()).isPresent();
  }

  void beginWait(Connection connection) {
    owing.set(connection);
  }

  /** Returns the connection to only one caller: the try itself, or the one that retires it. */
  Connection endWait() {
    return owing.getAndSet(null);
  }
}
