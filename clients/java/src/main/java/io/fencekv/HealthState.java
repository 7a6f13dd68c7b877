package io.fencekv;

/**
 * The rules of the health check, which all clients share. It reads no clock, calls nothing and
 * allocates nothing. Call advance after each other method, and at the time that wakeAt returns.
 */
final class HealthState {
  static final long NEVER = Long.MAX_VALUE;
  static final String TIMED_OUT = "no result within 3s";
  static final long DELAY = 1000; // a reload often returns before its values are in use

  private static final long INTERVAL = 5000;
  private static final long TIMEOUT = 3000;
  private static final int FAILURES_TO_SICKEN = 3;
  private static final int PASSES_TO_HEAL = 2;
  private static final int FAILURES_TO_WARN = 3; // in total, with the same values
  // A sickness gets another cause after so many equal failures in a row.
  private static final int FAILURES_TO_CHANGE_CAUSE = 3;
  private static final int MAX_CAUSE_CHANGES = 2; // with the same values

  /** What the checks have shown about the values that a program has. */
  enum Phase {
    CHANGING, // the program starts or takes new values, and no check runs
    UNPROVEN, // it has accepted them, and no check has passed since
    WELL,
    SICK
  }

  /** The state of the program's function. */
  private enum CallState {
    NONE,
    CURRENT, // it runs, and its result will count
    STALE // it runs, but too long or for earlier values
  }

  private final long within; // how long the phase UNPROVEN may last
  private final String noResult;

  private Phase phase = Phase.CHANGING;
  private int streak; // results in a row that speak against the phase
  private String failure = ""; // of the last check. In a sickness, only noteCause changes it
  private String warning = ""; // a failure that rollouts see although the program is not sick
  private long failures; // while it was well with these values
  private boolean stopped; // a shutdown has begun, so no further check counts

  private String latest = ""; // the result of the last check, in any phase
  private long repeats; // how many checks in a row had it
  private int causeChanges; // with these values

  private CallState call = CallState.NONE;
  private long due; // of the next check
  private long timeout = NEVER; // of the open check
  private long deadline; // of the phase UNPROVEN

  HealthState(long within) {
    this.within = within;
    String time = within % 1000 == 0 ? within / 1000 + "s" : within + "ms";
    this.noResult = "no result within " + time;
  }

  Phase phase() {
    return phase;
  }

  String failure() {
    return failure;
  }

  String warning() {
    return warning;
  }

  /** Returns the failures since the first pass, if they are too few for a warning. */
  long unreportedFailures() {
    return phase == Phase.WELL && failures < FAILURES_TO_WARN ? failures : 0;
  }

  long timeout() {
    return timeout;
  }

  /** Notes that the program is about to use other values. */
  void change() {
    enter(Phase.CHANGING);
    failures = 0;
    repeats = 0;
    causeChanges = 0;
    closeCheck();
  }

  /** Notes that the program works with its values, as far as it knows. */
  void accept(long now) {
    if (phase != Phase.CHANGING) {
      return;
    }
    enter(Phase.UNPROVEN);
    due = now + DELAY;
    deadline = now + within;
    failure = noResult;
  }

  /** Ends the checks for good. */
  void stop() {
    stopped = true;
    closeCheck();
  }

  /** Takes the result of the program's function. An empty one is a pass. */
  void returned(String result) {
    boolean counts = call == CallState.CURRENT;
    call = CallState.NONE;
    if (counts) {
      count(result);
    }
  }

  /** Handles what is due, and reports whether the program's function must be called now. */
  boolean advance(long now) {
    if (!isChecking()) {
      return false;
    }
    if (isOpen() && now >= timeout) {
      count(TIMED_OUT);
    }
    if (phase == Phase.UNPROVEN && now >= deadline) {
      enter(Phase.SICK);
    }
    if (now >= due) {
      due = now + INTERVAL;
      timeout = now + TIMEOUT;
    }
    // A check waits for a stale call. If that hangs, one check after another times out.
    if (!isOpen() || call != CallState.NONE) {
      return false;
    }
    call = CallState.CURRENT;
    return true;
  }

  /** Returns when advance has work, or NEVER. */
  long wakeAt() {
    if (!isChecking()) {
      return NEVER;
    }
    long next = isOpen() ? timeout : due;
    return phase == Phase.UNPROVEN ? Math.min(next, deadline) : next;
  }

  /** Ends the open check with a result. */
  private void count(String result) {
    closeCheck();
    boolean passed = result.isEmpty();
    if (phase != Phase.SICK) {
      failure = result;
    }
    noteCause(result);
    if (!passed) {
      noteFailure(result);
    }
    if (phase == Phase.UNPROVEN && passed) {
      enter(Phase.WELL);
    } else if (phase == Phase.WELL && !passed) {
      extendStreak(FAILURES_TO_SICKEN, Phase.SICK);
    } else if (phase == Phase.SICK && passed) {
      extendStreak(PASSES_TO_HEAL, Phase.WELL);
    } else {
      streak = 0;
    }
  }

  /** Replaces the cause of a sickness if the checks keep failing in another way. */
  private void noteCause(String result) {
    repeats = result.equals(latest) ? repeats + 1 : 1;
    latest = result;
    boolean isOtherCause = phase == Phase.SICK && !result.isEmpty() && !result.equals(failure);
    if (isOtherCause && repeats >= FAILURES_TO_CHANGE_CAUSE && causeChanges < MAX_CAUSE_CHANGES) {
      failure = result;
      causeChanges++;
    }
  }

  /** Warns at most once before the first pass, and once after it. */
  private void noteFailure(String result) {
    if (phase == Phase.UNPROVEN && warning.isEmpty()) {
      warning = result;
    } else if (phase == Phase.WELL) {
      failures++;
      if (failures == FAILURES_TO_WARN) {
        warning = result;
      }
    }
  }

  private void extendStreak(int enough, Phase next) {
    streak++;
    if (streak == enough) {
      enter(next);
    }
  }

  private void enter(Phase next) {
    phase = next;
    warning = "";
    streak = 0;
  }

  private void closeCheck() {
    timeout = NEVER;
    if (call == CallState.CURRENT) {
      call = CallState.STALE;
    }
  }

  private boolean isChecking() {
    return !stopped && phase != Phase.CHANGING;
  }

  private boolean isOpen() {
    return timeout != NEVER;
  }
}
