package io.fencekv;

import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.atomic.AtomicReference;

/** What one try holds: perhaps a token of the budget, and a connection that owes it a response. */
final class Ticket {
  private final boolean copy;
  private final AtomicReference<Token> token = new AtomicReference<>();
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
    Token own = token.get();
    return own == null ? OptionalLong.empty() : OptionalLong.of(own.paidAt());
  }

  void addToken(Tokens source, long now) {
    token.set(new Token(source, now));
  }

  /** Returns where its token was from, if it had one. */
  Optional<Tokens> removeToken() {
    return Optional.ofNullable(token.getAndSet(null)).map(Token::source);
  }

  void beginWait(Connection connection) {
    owing.set(connection);
  }

  /** Returns the connection to only one caller: the try itself, or the one that retires it. */
  Connection endWait() {
    return owing.getAndSet(null);
  }

  private record Token(Tokens source, long paidAt) {}
}
