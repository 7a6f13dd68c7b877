package io.fencekv;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * The time of a lease. A thread extends it, but every check reads the clocks itself. A check, a
 * release and the way from that thread's wait to a single listener don't even try to allocate. With
 * a full heap, a try can take many seconds to fail, because other threads' collections overtake it.
 */
final class Term {
  static final Set<String> ENDS_LEASE = Set.of("not_holder", "forbidden", "unauthenticated");
  // These are no constants, because the first use of a constant allocates its string.
  static final String OVER_TIME = String.valueOf("the maximum run time is over");
  private static final String LATE = String.valueOf("no renewal was confirmed in time: ");
  private static final String CLOSED = String.valueOf("its client was closed");
  private static final long MIN_SURVIVING_TTL = 5000; // such a lease must outlast an election
  private static final long ELECTION_TIME = 2500; // even with a second vote

  private final Platform platform;
  private final Json grant;
  private final long ttl;
  private final long grace;
  private final Pace pace;
  private final Hedge renewal;
  private volatile Thread thread; // null until it runs
  private volatile Throwable shortage; // since the last renewal, or null

  // Guarded by this.
  private final Deque<Notice> notices = new ArrayDeque<>();
  private Platform.Moment sent; // the last renewal that was confirmed
  private long granted; // by that renewal. Reading it from the response would allocate
  private String lost; // why. Once it is set, it stays set
  private String lateBecause = "";
  private boolean released;
  private LongSupplier runtimeLeft = () -> Long.MAX_VALUE;

  Term(Caller caller, Response acquired, long grace) {
    this.platform = caller.platform();
    this.grant = acquired.json();
    this.ttl = grant.number("ttlMs");
    this.grace = grace;
    confirm(acquired);
    this.pace = Pace.urgent(platform, ttl);
    this.renewal = new Hedge(caller, pace, (via, to) -> via.sendOnce(Call.renewal(grant), to),
        failure -> ENDS_LEASE.contains(failure.code()));
  }

  void start(Tasks tasks) {
    // After a wait, the lease may be over by our count. A renewal also writes a pending key.
    if (grant.is("keyPending") || timeToRenewal() <= 0) {
      long end = platform.running() + ttl;
      if (!renew(() -> end - platform.running())) {
        lose(Platform.isInterrupted() ? "the thread was interrupted" : renewal.trouble());
      }
    }
    tasks.add(this, () -> lose(CLOSED));
    platform.start("lease " + grant.text("resource"), Loops.surviving(
        () -> keepRenewing(tasks), error -> shortage = error, failure -> end(tasks, failure)));
    check();
  }

  /** Makes the lease count as lost after a time from now, however often it is renewed. */
  synchronized void limitTo(long maxRuntime) {
    Platform.Moment began = platform.now();
    runtimeLeft = () -> maxRuntime - platform.since(began);
  }

  /** Reports whether that limit has ended the lease. */
  synchronized boolean isOverTime() {
    return timeLeft() == 0 && OVER_TIME.equals(lost);
  }

  /** Returns how long the work may continue. Once that is 0, it stays 0. */
  synchronized long timeLeft() {
    long left = leaseLeft() - grace;
    if (left <= 0 && lost == null) {
      lateBecause = renewal.trouble();
      markLost(LATE);
    }
    left = Math.min(left, runtimeLeft.getAsLong());
    if (left <= 0) {
      markLost(OVER_TIME);
    }
    return lost != null || released ? 0 : left;
  }

  void check() {
    if (timeLeft() == 0) {
      throw loss();
    }
  }

  void onLost(Consumer<? super LeaseLostException> listener) {
    var loss = new LeaseLostException(grant.text("resource"), grant.number("token"), this);
    Runnable once = () -> Log.notifyListener(listener, loss);
    var notice = new Notice(once, Loops.surviving(once));
    synchronized (this) {
      if (timeLeft() > 0) {
        notices.add(notice);
        return;
      }
      if (lost == null) {
        return;
      }
    }
    if (!startThread(notice)) {
      once.run(); // the caller gets an error
    }
  }

  /** Ends the renewals. */
  void release() {
    synchronized (this) {
      released = true;
    }
    LockSupport.unpark(thread);
  }

  void lose(String why) {
    markLost(why);
    LockSupport.unpark(thread);
  }

  synchronized LeaseLostException loss() {
    if (!LATE.equals(lost)) {
      return lossBecause(Objects.requireNonNullElse(lost, "it was released"));
    }
    String why = Objects.toString(shortage, lateBecause);
    return lossBecause(LATE
        + (why.isEmpty() ? "the process may have been paused, or the clock set forward" : why));
  }

  private LeaseLostException lossBecause(String why) {
    return new LeaseLostException(grant.text("resource"), grant.number("token"), why);
  }

  private synchronized void markLost(String why) {
    if (lost == null && !released) {
      lost = why;
    }
  }

  /** Is the last step of the lease's thread. It serves the listeners. */
  private void end(Tasks tasks, Throwable failure) {
    if (timeLeft() > 0) {
      lose(Trouble.describeEnd(failure));
    }
    tasks.remove(this);
    while (!deliverRound()) {
      Loops.pause();
    }
    if (countNotices() > 0) { // the last one needs no new thread, because this one is free
      takeNotice().untilHeard().run();
    }
  }

  /** Gives each notice one try while several are left, and reports whether at most one is. */
  private boolean deliverRound() {
    for (int left = countNotices(); left > 0 && countNotices() > 1; left--) {
      Notice notice = takeNotice();
      try {
        if (!startThread(notice)) {
          notice.once().run();
        }
      } catch (Throwable e) { // the other listeners still need this thread
        if (Loops.isShortage(e)) {
          putBack(notice);
        } else {
          Log.listenerFailed(e);
        }
      }
    }
    return countNotices() <= 1;
  }

  private synchronized int countNotices() {
    return lost == null ? 0 : notices.size();
  }

  private Notice takeNotice() {
    Thread.interrupted(); // it was not meant for a listener
    synchronized (this) {
      return notices.remove();
    }
  }

  private synchronized void putBack(Notice notice) {
    notices.add(notice); // its old place is free, so this allocates nothing
  }

  private boolean startThread(Notice notice) {
    try {
      platform.start("loss", notice.untilHeard());
      return true;
    } catch (RuntimeException | Error e) {
      return false;
    }
  }

  private void keepRenewing(Tasks tasks) {
    thread = Thread.currentThread();
    while (!Platform.isInterrupted()) {
      long wait = timeToRenewal();
      long left = timeLeft(); // is read last, so that a jump of the clock starts no futile renewal
      if (left == 0) {
        return;
      }
      if (tasks.isClosed()) { // the client's close may have been cut short
        lose(CLOSED);
        return;
      }
      if (wait > 0) {
        platform.park(Math.min(wait, left));
      } else {
        renew(this::timeLeft);
      }
    }
  }

  private boolean renew(LongSupplier timeLeft) {
    try {
      Response response = renewal.run(timeLeft, pace::shortPauses);
      synchronized (this) {
        if (response != null && timeLeft.getAsLong() > 0) {
          confirm(response);
          return true;
        }
      }
    } catch (Failure failure) {
      lose(failure.getMessage());
    }
    return false;
  }

  private synchronized long timeToRenewal() {
    long after = ttl / 3;
    if (ttl >= MIN_SURVIVING_TTL) { // a long grace must leave time for an election
      after = Math.min(after, Math.max(ttl / 6, ttl - grace - ELECTION_TIME));
    }
    return leaseLeft() - (ttl - after);
  }

  private synchronized void confirm(Response response) {
    granted = response.json().number("remainingMs");
    sent = response.sent();
    shortage = null;
  }

  private synchronized long leaseLeft() {
    return granted - platform.since(sent);
  }

  /** Calls a listener. Only a notice with its own thread may wait for the end of a shortage. */
  private record Notice(Runnable once, Runnable untilHeard) {}
}
