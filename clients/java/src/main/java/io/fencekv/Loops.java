package io.fencekv;

import io.fencekv.internal.LogQueue;
import java.lang.invoke.MethodHandles;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;

/**
 * Lets background work outlast a shortage of heap or threads. Both are an OutOfMemoryError, after
 * which the work begins again. So it must be safe to repeat from any point, and must end if it is
 * no longer wanted. Nothing here allocates once the work has its thread.
 */
final class Loops {
  private static final long PAUSE_NANOS = 100_000_000;
  private static final int MAX_CAUSES = 16; // they can form a circle

  private Loops() {}

  /**
   * Initializes the classes that the work would first need during a shortage. Loading a class
   * allocates, and one whose initializer has failed stays broken until the JVM ends.
   */
  static void prepare() {
    var needed = List.of(OutOfMemoryError.class, LockSupport.class, Log.class, Outcome.class,
        Failure.class, Failure.Kind.class, Retries.class, Retries.Round.class, Retries.State.class,
        Retries.Step.class, Connection.class, Connection.Framing.class, Head.class, Json.class,
        JsonParser.class, Pace.class, Registration.class, Stay.class, Traffic.class,
        Cleanup.class, LogQueue.class, OwnThread.class);
    try {
      for (Class<?> type : needed) {
        MethodHandles.lookup().ensureInitialized(type);
      }
    } catch (IllegalAccessException e) {
      throw new AssertionError("the classes are public, or of this package", e);
    }
  }

  /** Returns a task that begins the work again after each shortage. */
  static Runnable surviving(Runnable work) {
    return surviving(work, shortage -> { });
  }

  /** Is like {@link #surviving(Runnable)}, and notes each shortage. That must not allocate. */
  static Runnable surviving(Runnable work, Consumer<Throwable> onShortage) {
    Consumer<Throwable> step = unused -> work.run();
    return () -> repeat(step, null, onShortage);
  }

  /**
   * Returns a task that runs a loop and then its clean-up, which both survive. The clean-up gets
   * the error that has ended the loop, or null. The thread's handler gets that error, too.
   */
  static Runnable surviving(
      Runnable loop, Consumer<Throwable> onShortage, Consumer<Throwable> cleanUp) {
    Runnable work = surviving(loop, onShortage);
    return () -> {
      try {
        work.run();
      } catch (Throwable failure) {
        repeat(cleanUp, failure, onShortage);
        throw failure;
      }
      repeat(cleanUp, null, onShortage);
    };
  }

  private static void repeat(
      Consumer<Throwable> work, Throwable argument, Consumer<Throwable> onShortage) {
    while (true) {
      try {
        work.accept(argument);
        return;
      } catch (Throwable e) {
        if (!isShortage(e)) {
          throw e;
        }
        onShortage.accept(e);
      }
      pause();
    }
  }

  static void pause() {
    LockSupport.parkNanos(PAUSE_NANOS); // the platform's sleep allocates
  }

  // Futures wrap the error, and so does the JDK while it links a lambda.
  static boolean isShortage(Throwable failure) {
    Throwable cause = failure;
    for (int i = 0; i < MAX_CAUSES && cause != null; i++) {
      if (cause instanceof OutOfMemoryError) {
        return true;
      }
      cause = cause.getCause();
    }
    return false;
  }
}
