package io.fencekv;

import java.util.function.BooleanSupplier;

/**
 * Tells a passing shortage from a value for which the program's own code always runs out of memory,
 * such as a huge buffer size. Only that code fails then, and it keeps failing. One thread uses this
 * at a time.
 */
final class ShortageRetries {
  private static final int MIN_ERRORS = 5;
  private static final long MIN_TIME = 15_000;
  private static final long FIRST_PAUSE = 100;
  private static final long MAX_PAUSE = 2000; // a corrected value waits that long

  private final Platform platform;
  private Object failing; // the value, or null
  private long began;
  private int errors;
  private long pause;
  private boolean rethrown; // the loop's next error is the program's

  ShortageRetries(Platform platform) {
    this.platform = platform;
  }

  /** Takes an error of the program's code, and returns only if the value is to blame. */
  void rethrowUnlessLasting(Object value, Error error) {
    if (!Loops.isShortage(error)) {
      throw error;
    }
    if (!value.equals(failing)) {
      failing = value;
      began = platform.running();
      errors = 0;
      pause = 0;
    }
    if (++errors < MIN_ERRORS || platform.running() - began < MIN_TIME) {
      pause = Math.min(Math.max(2 * pause, FIRST_PAUSE), MAX_PAUSE);
      rethrown = true;
      throw error;
    }
  }

  /** Notes an error that has reached the loop. If it is the client's, the shortage is general. */
  void noteShortage() {
    if (!rethrown) {
      reset();
    }
    rethrown = false;
  }

  void reset() {
    failing = null;
    pause = 0;
  }

  /** Waits until the next try is due. */
  void pause(BooleanSupplier isWanted) {
    platform.sleep(pause, isWanted);
  }
}
