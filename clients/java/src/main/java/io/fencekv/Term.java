package io.fencekv;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/**
 * The time of a lease. A thread extends it, but every check reads the clocks itself. A check, a
 * release and the notice of a loss all work with a full heap.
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
  private final BlockingQueue<Boolean> ended = new ArrayBlockingQueue<>(1);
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
      lose(LATE);
    }
    left = Math.min(left, runtimeLeft.getAsLong());
    if (left <= 0) {
      lose(OVER_TIME);
    }
    return lost != null || released ? 0 : left;
  }

  void check() {
    if (timeLeft() == 0) {
      throw loss();
    }
  }

  void onLost(Consumer<? super LeaseLostException> listener) {
    LeaseLostException spare = lossBecause("the heap is full");
    Runnable once = () -> Log.notifyListener(listener, lossOr(spare));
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
  synchronized void release() {
    released = true;
    ended.offer(true);
  }

  synchronized void lose(String why) {
    if (lost == null && !released) {
      lost = why;
      ended.offer(true);
      while (!notices.isEmpty() && startThread(notices.peek())) { // the rest is left to end
        notices.remove();
      }
    }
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

  private LeaseLostException lossOr(LeaseLostException spare) {
    try {
      return loss();
    } catch (OutOfMemoryError e) {
      return spare;
    }
  }

  /** Is the last step of the lease's thread. It serves the listeners that got no thread. */
  private void end(Tasks tasks, Throwable failure) {
    if (timeLeft() > 0) {
      lose(Trouble.describeEnd(failure));
    }
    while (!deliverRound()) {
      Loops.pause();
    }
    tasks.remove(this);
  }

  /** Gives each notice one try, and reports whether none is left. */
  private boolean deliverRound() {
    for (int left = countNotices(); left > 0; left--) {
      Thread.interrupted(); // it was not meant for a listener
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
    return countNotices() == 0;
  }

  private synchronized int countNotices() {
    return lost == null ? 0 : notices.size();
  }

  private synchronized Notice takeNotice() {
    return notices.remove();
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
    while (timeLeft() > 0 && !Platform.isInterrupted()) {
      if (tasks.isClosed()) { // the client's close may have been cut short
        lose(CLOSED);
        return;
      }
      long wait = timeToRenewal();
      if (wait > 0) {
        platform.poll(ended, wait);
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
