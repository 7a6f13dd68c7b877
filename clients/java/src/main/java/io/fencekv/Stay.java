package io.fencekv;

import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;

/**
 * Keeps a report at a node that is only busy, for the time that is left until its renewal is late.
 * A report that can wait gets no copy meanwhile.
 */
record Stay(LongSupplier left, BooleanSupplier canWait) {
  static final Stay NONE = new Stay(() -> 0, () -> false);
}
