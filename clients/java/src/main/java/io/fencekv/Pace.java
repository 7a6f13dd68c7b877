package io.fencekv;

import java.util.List;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.function.BooleanSupplier;

/** Says when one lease is tried again. That of a report is patient, and all others are urgent. */
final class Pace {
  /** A report is renewed after 5 s, and rollouts take it for overdue after 7.5 s. */
  static final long REPORT_TTL = 15_000;
  static final long REPORT_COPY_AFTER = 1500;
  static final long REPORT_LATE_AFTER = REPORT_TTL / 3 + REPORT_COPY_AFTER;
  // At these times after a renewal, one try skips the backoff: before overdue, and before expiry.
  private static final List<Long> LAST_CALLS = List.of(7000L, 13_500L);
  // It is at most 27 s with its jitter, so that a new right takes effect within 30 s.
  private static final long MAX_REFUSAL_PAUSE = 18_000;

  private final Platform platform;
  private final Traffic traffic;
  private final long horizon;
  private final BlockingQueue<Boolean> wake = new ArrayBlockingQueue<>(1);
  private volatile long promptUntil = Long.MIN_VALUE;

  // Only the thread of the lease uses these.
  private Platform.Moment confirmed;
  private int nextLastCall = LAST_CALLS.size();

  private Pace(Platform platform, Traffic traffic, long horizon) {
    this.platform = platform;
    this.traffic = traffic;
    this.horizon = horizon;
  }

  /** The horizon is the TTL, or a shorter time for which a renewal is trusted. */
  static Pace urgent(Platform platform, long horizon) {
    return new Pace(platform, Traffic.URGENT, horizon);
  }

  static Pace ofReport(Platform platform) {
    return new Pace(platform, Traffic.PATIENT, REPORT_TTL);
  }

  boolean isPatient() {
    return traffic == Traffic.PATIENT;
  }

  long horizon() {
    return horizon;
  }

  /** Returns the time without a response after which one more node gets a copy. */
  long copyAfter() {
    return isPatient() ? REPORT_COPY_AFTER : Math.min(Math.max(horizon / 20, 100), 1000);
  }

  /** Returns the time after which a node that owes a response may get another copy. */
  long repeatAfter(long tryTimeout) {
    return isPatient() ? REPORT_COPY_AFTER : Math.min(Math.max(horizon / 6, 250), tryTimeout);
  }

  Backoff shortPauses() {
    return new Backoff(Math.min(horizon / 50, 100), Math.min(horizon / 20, 1000));
  }

  Backoff putPauses() {
    return isPatient() ? new Backoff(100, 5000) : shortPauses();
  }

  Backoff refusalPauses() {
    return new Backoff(isPatient() ? MAX_REFUSAL_PAUSE : 2000, MAX_REFUSAL_PAUSE);
  }

  /** Notes when the put or renewal was sent that the store has just confirmed. */
  void confirm(Platform.Moment sent) {
    confirmed = sent;
    nextLastCall = isPatient() ? 0 : LAST_CALLS.size();
  }

  /** Waits until the next renewal is due, while that is wanted. */
  void awaitRenewal(BooleanSupplier isWanted) {
    while (isWanted.getAsBoolean() && !Platform.isInterrupted()) {
      long left = horizon / 3 - platform.since(confirmed);
      if (left <= 0) {
        return;
      }
      pause(left);
    }
  }

  /** Lets all tries skip the backoff for a time from now. */
  void hurry(long millis) {
    promptUntil = platform.monotonic() + millis;
  }

  Traffic traffic() {
    return isPatient() && platform.monotonic() < promptUntil ? Traffic.PROMPT : traffic;
  }

  /** Returns the traffic of a try that begins now. */
  Traffic beginTry() {
    Traffic kind = traffic();
    while (untilLastCall() == 0) {
      nextLastCall++;
      kind = Traffic.PROMPT;
    }
    return kind;
  }

  long untilLastCall() {
    return nextLastCall == LAST_CALLS.size() ? Long.MAX_VALUE
        : Math.max(LAST_CALLS.get(nextLastCall) - platform.since(confirmed), 0);
  }

  /** Ends the pause under way, or else the next one. */
  void wake() {
    wake.offer(true);
  }

  /** Pauses for a tick at most, and reports whether it was woken. */
  boolean pause(long millis) {
    return platform.poll(wake, millis) != null;
  }
}
