package io.fencekv;

/** A supply of connections that slowly refills. Its {@link Budget} guards it. */
final class Tokens {
  private static final long REFILL = 15_000; // for one connection

  private final Platform platform;
  private final long size;
  private long fullAt;

  Tokens(Platform platform, long size) {
    this.platform = platform;
    this.size = size;
    this.fullAt = platform.monotonic();
  }

  boolean has(long count) {
    return fullAt - platform.monotonic() <= (size - count) * REFILL;
  }

  void take() {
    fullAt = Math.max(fullAt, platform.monotonic()) + REFILL;
  }

  void giveBack() {
    fullAt -= REFILL;
  }
}
