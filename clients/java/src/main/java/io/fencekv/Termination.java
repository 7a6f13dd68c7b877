package io.fencekv;

import java.util.stream.Stream;

/**
 * Runs an action when SIGTERM, SIGINT or SIGHUP ends the JVM. A plain shutdown hook also runs
 * after an uncaught exception or System.exit(1), and a signal handler would replace the program's.
 */
final class Termination {
  private final Thread hook;

  Termination(Runnable action) {
    Runnable ifSignaled = () -> {
      if (isUnderWay()) {
        action.run();
      }
    };
    hook = new OwnThread(ifSignaled, "fencekv termination");
  }

  /** Reports whether the JDK's handler of these signals is running the shutdown hooks. */
  static boolean isUnderWay() {
    return Thread.getAllStackTraces().values().stream().anyMatch(stack ->
        has(stack, "java.lang.Terminator") && has(stack, "java.lang.ApplicationShutdownHooks"));
  }

  /** Reports whether the JVM ends without a signal. Nothing tells its hooks the exit code. */
  static boolean mayFollowCrash() {
    try {
      Runtime.getRuntime().removeShutdownHook(Thread.currentThread());
      return false;
    } catch (IllegalStateException e) {
      return !isUnderWay();
    }
  }

  void register() {
    try {
      Runtime.getRuntime().addShutdownHook(hook);
    } catch (IllegalStateException e) {
      Log.warn("a consumer that is not closed will count as crashed", e);
    }
  }

  void cancel() {
    try {
      Runtime.getRuntime().removeShutdownHook(hook);
    } catch (IllegalStateException e) {
      // The JVM is ending.
    }
  }

  private static boolean has(StackTraceElement[] stack, String className) {
    return Stream.of(stack).anyMatch(frame -> frame.getClassName().startsWith(className));
  }
}
