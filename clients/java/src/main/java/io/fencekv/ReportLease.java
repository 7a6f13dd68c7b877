package io.fencekv;

import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;

/** The lease of a report. A thread renews it, so that no put can make a renewal late. */
final class ReportLease {
  private static final long UPDATE_TIMEOUT = 10_000; // then it may be lost
  private static final long OVERTAKE_AFTER = 500; // the timeout, if it holds up a prompt report

  private final Caller caller;
  private final Platform platform;
  private final Json grant;
  private final Pace pace;
  private final Trouble trouble;
  private volatile Response confirmed;
  private volatile boolean kept = true;
  private volatile boolean lost;

  ReportLease(Caller caller, Response granted, Trouble trouble) {
    this.caller = caller;
    this.platform = caller.platform();
    this.grant = granted.json();
    this.pace = Pace.ofReport(platform);
    this.trouble = trouble;
    this.confirmed = granted;
  }

  /** The thread calls onNews after each renewal, and when it has ended by itself. */
  void start(Runnable onNews) {
    platform.start("report",
        Loops.surviving(() -> keepRenewing(onNews), trouble::noteShortage, failure -> {
          if (kept) {
            kept = false;
            onNews.run();
          }
        }));
  }

  void stop() {
    kept = false;
    pace.wake();
  }

  /** Reports whether the renewals continue. */
  boolean isKept() {
    return kept;
  }

  /** Reports whether the store has said that the lease is over. */
  boolean isLost() {
    return lost;
  }

  /** Returns the time until another node gets a copy of the next renewal. */
  long untilLate() {
    return Pace.REPORT_LATE_AFTER - platform.since(confirmed.sent());
  }

  /** Returns the call that stores a value under this lease. */
  Call updateOf(String key, byte[] value) {
    // Without If-Match, an expired token would create a lasting key below cluster level 3.
    return new Call("PUT", "kv/", key).value(value).header("Content-Type", "application/json")
        .header("Fence-Token", grant.fields().get("token")).header("If-Match", "*")
        .as(Request.random(Request.NO_BASE, ""));
  }

  /** Returns the time that is left for an update that begins now. */
  LongSupplier timeToUpdate(BooleanSupplier isOvertaken) {
    long began = platform.running();
    return () -> {
      long timeout = isOvertaken.getAsBoolean() ? OVERTAKE_AFTER : UPDATE_TIMEOUT;
      return kept ? began + timeout - platform.running() : 0;
    };
  }

  private void keepRenewing(Runnable onNews) {
    try {
      while (kept && renewWhenDue()) {
        trouble.clear();
        onNews.run();
      }
    } catch (Failure failure) {
      lost = "not_holder".equals(failure.code());
    }
  }

  /** Returns false once the lease has expired, or after stop. */
  private boolean renewWhenDue() throws Failure {
    pace.confirm(confirmed.sent());
    pace.awaitRenewal(this::isKept);
    var hedge = new Hedge(caller, pace, (via, to) -> via.sendOnce(Call.renewal(grant), to),
        Registration::isRefusal, new Stay(this::untilLate, this::untilLate, () -> false));
    LongSupplier left = () -> kept ? confirmed.leaseLeft(platform) : 0;
    Response renewed = hedge.run(hedge.warning(trouble, left), pace::shortPauses);
    if (renewed == null) {
      return false;
    }
    confirmed = renewed;
    return kept;
  }
}
