package io.fencekv;

import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.locks.Lock;

/**
 * Runs the health check of a {@link Reporter}. One thread keeps the time, and each call has
 * another, so a call that hangs delays nothing. Without a check, the program is always well.
 */
final class HealthChecker {
  private static final String NO_THREAD = "no thread could start for the check";
  private static final String UNDESCRIBED = "the check threw an error";

  private final Platform platform;
  private final Tasks tasks;
  private final HealthCheck check; // or null
  private volatile String flaw; // of the options, or null. It waits for the program's logging
  private final Runnable call = this::callCheck;
  private final BlockingQueue<Boolean> news = new ArrayBlockingQueue<>(1);
  private volatile boolean stopped; // setting it allocates nothing

  // Of the latest call.
  private volatile long timeout;
  private volatile Thread caller; // null once it has returned or been interrupted
  private volatile String result; // null unless the state has yet to get it
  private volatile String logged; // the failure whose exception is in the log, or null

  private final Lock lock; // the reporter's. It guards the state
  private final HealthState state;

  HealthChecker(Platform platform, Tasks tasks, HealthOptions options, Lock lock) {
    this.platform = platform;
    this.tasks = tasks;
    this.check = options.check();
    this.flaw = options.findFlaw().orElse(null);
    this.lock = lock;
    this.state = new HealthState(options.within());
  }

  boolean hasCheck() {
    return check != null;
  }

  /** The thread calls afterStep with the lock, at least once in a tick. */
  void start(Runnable afterStep) {
    if (hasCheck()) {
      platform.start("health", Loops.surviving(() -> keepChecking(afterStep)));
    }
  }

  /** Ends the checks for good. This doesn't wait for a call. */
  void stop() {
    stopped = true;
    news.offer(true);
  }

  /** Takes the state that the program says. The caller holds the lock. */
  void noteSaid(String said) {
    if ("trying".equals(said)) {
      state.change();
    } else if ("healthy".equals(said)) {
      state.accept(platform.running());
    }
    news.offer(true);
  }

  /** The caller holds the lock. */
  HealthState.Phase phase() {
    return hasCheck() ? state.phase() : HealthState.Phase.WELL;
  }

  /** Returns why the program is sick. The caller holds the lock. */
  String failure() {
    return state.failure();
  }

  /** Returns a failure that has not made the program sick, or "". The caller holds the lock. */
  String warning() {
    return state.warning();
  }

  /** The caller holds the lock. */
  long unreportedFailures() {
    return state.unreportedFailures();
  }

  private void keepChecking(Runnable afterStep) {
    while (!isStopped()) {
      Thread.interrupted(); // only stop ends this thread
      long pause;
      lock.lock();
      try {
        pause = step();
        afterStep.run();
      } finally {
        lock.unlock();
      }
      platform.poll(news, pause);
    }
    // An interrupt closes any channel in use, even a shared one. So a last call gets its time.
    while (caller != null && platform.running() < timeout) {
      Thread.interrupted();
      platform.poll(news, timeout - platform.running());
    }
    interruptCall();
  }

  /** Handles what is due, and returns the time until the next step. */
  private long step() {
    if (isStopped()) { // a shutdown may have begun during the wait for the lock
      state.stop();
    }
    if (result != null) {
      state.returned(result);
      result = null;
    }
    long now = platform.running();
    if (now >= timeout) {
      interruptCall();
    }
    if (state.advance(now)) {
      beginCall();
    }
    return Math.min(state.wakeAt(), now + Platform.TICK) - now;
  }

  private void beginCall() {
    timeout = state.timeout();
    caller = null;
    try {
      platform.start("health check", call);
    } catch (OutOfMemoryError e) { // the state now waits for a result
      result = NO_THREAD;
    }
  }

  private void interruptCall() {
    Thread thread = caller;
    if (thread != null) {
      caller = null;
      thread.interrupt();
    }
  }

  /** Throws nothing, because a program may exit when a thread fails. */
  private void callCheck() {
    caller = Thread.currentThread();
    String failure;
    try {
      failure = findFailure();
    } catch (Throwable e) { // the heap is full, or the exception can't describe itself
      failure = UNDESCRIBED;
    }
    // The other thread may be late, and a late pass must not count.
    caller = null;
    result = platform.running() < timeout ? failure : HealthState.TIMED_OUT;
    try {
      news.offer(true);
    } catch (OutOfMemoryError e) {
      // A wait for the queue's lock allocates. The next tick finds the result.
    }
  }

  /** Returns the text for the report, which is empty for a pass. */
  private String findFailure() {
    if (flaw != null) {
      Log.warn(flaw);
      flaw = null;
    }
    try {
      boolean healthy = check.isHealthy();
      logged = null;
      return healthy ? "" : "the check returned false";
    } catch (UnhealthyException e) {
      String line = Text.printable(String.format("%.800s", e.getMessage()));
      return line.isBlank() ? "no reason given" : line.replaceAll("\\p{Cs}", "?");
    } catch (Throwable e) { // its message may quote a secret
      String failure = "the check threw " + e.getClass().getName() + "; see the program's log";
      if (!failure.equals(logged) && !isStopped()) {
        Thread.interrupted(); // or a logger's channel would close
        Log.warn("the health check has failed: " + e);
        logged = failure;
      }
      return failure;
    }
  }

  private boolean isStopped() {
    return stopped || tasks.isClosed();
  }
}
