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
    writeAside(what, null);
  }

  /**
   * Is for a warning that can hold up only the program's own call. It is written in that thread,
   * so that the log shows its context, such as the request.
   */
  static void warnInCall(String what) {
    write(what, null);
  }

  static void warnInCall(String what, Throwable why) {
    warnInCall(what + ": " + Text.reason(why));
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
    writeAside("a listener has failed", why);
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
