package io.fencekv;

import io.fencekv.internal.LogQueue;
import java.util.function.Consumer;

/** Reports trouble that has no caller to go to. */
final class Log {
  private Log() {}

  static void warn(String what, Throwable why) {
    warn(what + ": " + Text.reason(why));
  }

  static void warn(String what) {
    send(what, null);
  }

  /** Is for a warning that a report or other work waits for, in whichever thread it arises. */
  static void warnAside(String what) {
    writeAside(what, null);
  }

  static void warnAside(String what, Throwable why) {
    warnAside(what + ": " + Text.reason(why));
  }

  /** Calls the user's listener, whose failure must not end the client's work. */
  static <T> void notifyListener(Consumer<? super T> listener, T value) {
    try {
      listener.accept(value);
    } catch (RuntimeException e) {
      listenerFailed(e);
    }
  }

  static void listenerFailed(Throwable why) {
    send("a listener has failed", why);
  }

  /** A call of the program writes in its thread, so that the log shows its context. */
  private static void send(String what, Throwable failure) {
    if (Thread.currentThread() instanceof OwnThread) {
      writeAside(what, failure);
    } else {
      write(what, failure);
    }
  }

  private static void writeAside(String what, Throwable failure) {
    try {
      LogQueue.write(() -> write(what, failure));
    } catch (OutOfMemoryError e) {
      // There is no memory for the message either.
    }
  }

  /** Logs an error if there is a failure, and else a warning. */
  private static void write(String what, Throwable failure) {
    try {
      System.Logger logger = System.getLogger("io.fencekv");
      if (failure == null) {
        logger.log(System.Logger.Level.WARNING, Text.printable(what));
      } else {
        logger.log(System.Logger.Level.ERROR, what, failure);
      }
    } catch (RuntimeException | Error e) {
      // Logging is the program's code. Its failure must not end the work that had something to say.
    }
  }
}
