package io.fencekv;

import java.util.Random;

/** Random pauses that grow. */
final class Backoff {
  /** The source of all jitter. Tests in simulated time set its seed. */
  static final Random RANDOM = new Random();

  private final long first;
  private final long most;
  private long count;

  Backoff(long first, long most) {
    this.first = first;
    this.most = most;
  }

  static double jitter() {
    return 0.5 + RANDOM.nextDouble();
  }

  static long pause(long first, long most, long count, double jitter) {
    return Math.round(Math.min(first * Math.pow(1.6, count), most) * jitter);
  }

  long next() {
    return pause(first, most, count++, jitter());
  }

  void reset() {
    count = 0;
  }
}
