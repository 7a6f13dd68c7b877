package io.fencekv;

/** The switch FENCEKV_COMPAT, with the meaning that internal/compat gives it. */
final class Compat {
  /** A batch that fails in auto-commit mode is rolled back as a whole. */
  static final boolean ATOMIC_BATCHES = hasAtomicBatches(System.getenv("FENCEKV_COMPAT"));

  private Compat() {}

  /** Only 0.5 gave that result, so the values for earlier releases don't bring it back. */
  static boolean hasAtomicBatches(String release) {
    return "0.5".equals(release) || "0.5.0".equals(release);
  }
}
