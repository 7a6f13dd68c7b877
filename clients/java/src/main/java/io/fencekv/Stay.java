package io.fencekv;

import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;

/**
 * Keeps a report at a node that is only busy, for the time that is left until its renewal is late.
 * A report that can wait gets no copy meanwhile. Nodes favor renewals, which extend that time, so a
 * call that is turned away also leaves when busyLeft is over.
 */
record Stay(LongSupplier left, LongSupplier busyLeft, BooleanSupplier canWait) {
  static final Stay NONE = new Stay(() -> 0, () -> 0, () -> false);
}
