package io.fencekv;

import java.util.function.Supplier;

/**
 * Work that no interrupt cancels, such as a release. An interrupt still breaks the connection in
 * use, but the loop around it then tries again within its usual time.
 */
final class Cleanup {
  private static final ThreadLocal<Cleanup> CURRENT = new ThreadLocal<>();

  private boolean interrupted;

  private Cleanup() {}

  /** Runs the work in this thread, which afterwards has every interrupt that it got. */
  static <T> T run(Supplier<T> work) {
    if (CURRENT.get() != null) {
      postponeInterrupt();
      return work.get();
    }
    var cleanup = new Cleanup();
    CURRENT.set(cleanup);
    try {
      postponeInterrupt();
      return work.get();
    } finally {
      CURRENT.remove();
      if (cleanup.interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** Within a cleanup, keeps an interrupt for its end. Reports whether it has taken one. */
  static boolean postponeInterrupt() {
    Cleanup cleanup = Platform.isInterrupted() ? CURRENT.get() : null;
    if (cleanup == null) {
      return false;
    }
    cleanup.interrupted = Thread.interrupted();
    return true;
  }

  /** Reports whether an interrupt ends the thread's work. In a cleanup, none does. */
  static boolean isCanceled() {
    return Platform.isInterrupted() && !postponeInterrupt();
  }
}
