package io.fencekv;

import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import java.util.function.LongSupplier;

/** The time of a lease. A thread extends it, but every check reads the clocks itself. */
final class Term {
  static final Set<String> ENDS_LEASE = Set.of("not_holder", "forbidden", "unauthenticated");
  static final String OVER_TIME = "the maximum run time is over";
  private static final long MIN_SURVIVING_TTL = 5000; // such a lease must outlast an election
  private static final long ELECTION_TIME = 2500; // even with a second vote

  private final Platform platform;
  private final Json grant;
  private final long ttl;
  private final long grace;
  private final Pace pace;
  private final Hedge renewal;
  private final BlockingQueue<Boolean> ended = new LinkedBlockingQueue<>(1);

  // Guarded by this.
  private final List<Consumer<? super LeaseLostException>> listeners = new ArrayList<>();
  private Response confirmed;
  private String lost; // why. Once it is set, it stays set
  private boolean released;
  private LongSupplier runtimeLeft = () -> Long.MAX_VALUE;

  Term(Caller caller, Response granted, long grace) {
    this.platform = caller.platform();
    this.grant = granted.json();
    this.ttl = grant.number("ttlMs");
    this.grace = grace;
    this.confirmed = granted;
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
    tasks.add(this, () -> lose("its client was closed"));
    platform.start("lease " + grant.text("resource"), () -> {
      try {
        keepRenewing();
      } finally {
        tasks.remove(this);
        lose("its thread was stopped");
      }
    });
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
    long left = confirmed.leaseLeft(platform) - grace;
    if (left <= 0) {
      String why = renewal.trouble();
      lose("no renewal was confirmed in time: "
          + (why.isEmpty() ? "the process may have been paused, or the clock set forward" : why));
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

  synchronized void onLost(Consumer<? super LeaseLostException> listener) {
    if (timeLeft() > 0) {
      listeners.add(listener);
    } else if (lost != null) {
      signal(listener);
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
      listeners.forEach(this::signal);
    }
  }

  synchronized LeaseLostException loss() {
    String why = Objects.requireNonNullElse(lost, "it was released");
    return new LeaseLostException(grant.text("resource"), grant.number("token"), why);
  }

  private void signal(Consumer<? super LeaseLostException> listener) {
    platform.start("loss", () -> Log.notifyListener(listener, loss()));
  }

  private void keepRenewing() {
    while (timeLeft() > 0 && !Platform.isInterrupted()) {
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
          confirmed = response;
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
    return confirmed.leaseLeft(platform) - (ttl - after);
  }
}
