package io.fencekv;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.Objects;

/** Says which run of a job is due. It is immutable: {@code RunOptions.oncePer(day).at(time)}. */
public final class RunOptions {
  private static final long MAX_NUMBER = 999_999_999_999_999L;

  private final Duration period; // null with a number
  private final long number;
  private final ZonedDateTime at; // null for the time of the call
  private final ZoneId zone; // null for that of at
  private final Duration overdueAfter; // zero for never
  private final boolean force;
  private final boolean drains;

  private RunOptions(Duration period, long number, ZonedDateTime at, ZoneId zone,
      Duration overdueAfter, boolean force, boolean drains) {
    this.period = period;
    this.number = number;
    this.at = at;
    this.zone = zone;
    this.overdueAfter = overdueAfter;
    this.force = force;
    this.drains = drains;
  }

  /**
   * Lets a job succeed once in each period of the local calendar. The length must divide a day, or
   * be whole days. Weeks begin on Mondays.
   */
  public static RunOptions oncePer(Duration period) {
    JobPeriod.checkLength(period);
    return ofLength(period);
  }

  /** Lets a job succeed once in 1, 2, 3, 4, 6 or 12 calendar months, counted from January. */
  public static RunOptions oncePerMonths(int months) {
    return ofLength(JobPeriod.lengthOfMonths(months));
  }

  private static RunOptions ofLength(Duration period) {
    Duration overdueAfter = period.multipliedBy(3).dividedBy(2);
    return new RunOptions(period, 0, null, null, overdueAfter, false, false);
  }

  /** Names a run by a number that rises, such as the Unix time of a commit. */
  public static RunOptions number(long number) {
    if (number < 1 || number > MAX_NUMBER) {
      throw new IllegalArgumentException("a run number must be from 1, with up to 15 digits");
    }
    return new RunOptions(null, number, null, null, Duration.ZERO, false, false);
  }

  /**
   * Sets when the run was due, in the time zone of the calendar. The default is the time of the
   * call, in the JVM's zone. The last ten seconds of a period, but at most a sixth of it, count for
   * the next one. Set this to repeat a run after its period, or else that counts as the next run.
   */
  public RunOptions at(ZonedDateTime due) {
    Objects.requireNonNull(due, "due");
    return new RunOptions(period, number, due, zone, overdueAfter, force, drains);
  }

  /**
   * Sets the time zone of the calendar, in place of that of {@link #at} or the JVM. It should be
   * that of your scheduler, and the same on all machines.
   */
  public RunOptions withZone(ZoneId calendar) {
    Objects.requireNonNull(calendar, "calendar");
    return new RunOptions(period, number, at, calendar, overdueAfter, force, drains);
  }

  /**
   * Sets the time without a success after which metrics report the job as overdue. The default is
   * one and a half periods, and never with a number.
   */
  public RunOptions withOverdueAfter(Duration time) {
    if (time.isNegative() || time.isZero()) {
      throw new IllegalArgumentException("the time until a job is overdue must be positive");
    }
    return new RunOptions(period, number, at, zone, time, force, drains);
  }

  /** Starts the run whatever the record says, and makes it the newest one. */
  public RunOptions withForce() {
    return new RunOptions(period, number, at, zone, overdueAfter, true, drains);
  }

  /**
   * Says that a shutdown of the JVM lets the job finish, so a job that returns then is done. By
   * default it has failed, because a shutdown hook may have told it to stop. The hook must wait
   * until runOnce returns, before it closes the client. A job that stops early must throw, or
   * leave its thread interrupted.
   */
  public RunOptions withDrain() {
    return new RunOptions(period, number, at, zone, overdueAfter, force, true);
  }

  JobRecord.Due due(Instant now) {
    ZonedDateTime time = at == null ? now.atZone(ZoneId.systemDefault()) : at;
    if (zone != null) {
      time = time.withZoneSameInstant(zone);
    }
    return new JobRecord.Due(
        number, period == null ? null : JobPeriod.of(time, period), time.getZone());
  }

  Duration overdueAfter() {
    return overdueAfter;
  }

  boolean isForced() {
    return force;
  }

  boolean drains() {
    return drains;
  }
}
