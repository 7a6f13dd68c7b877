package io.fencekv;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.LongSupplier;
import java.util.function.Predicate;
import java.util.function.Supplier;

/**
 * Sends copies of a call while its first try stays under way, because that may only be slow. The
 * {@link Pace} has the times.
 *
 * <ol>
 *   <li>Again and again, one more node gets a copy.
 *   <li>A node whose copy has failed gets the next one after a short pause.
 *   <li>A node that owes a response gets another one, over a new connection from the budget. For a
 *       report, it must also be the only endpoint.
 *   <li>At a lossy endpoint, the first urgent copies follow each other quickly.
 *   <li>During its {@link Stay}, a report waits at the node that is followed, if it can or if the
 *       node has said that it is busy. It then has only one try at a time.
 * </ol>
 */
final class Hedge {
  private static final long OUTAGE_AFTER = 4500;

  private final Caller caller;
  private final Routes routes;
  private final Platform platform;
  private final Pace pace;
  private final Sender sender;
  private final Predicate<Failure> isFinal;
  private final Stay stay;
  private volatile String trouble = "";

  Hedge(Caller caller, Pace pace, Sender sender, Predicate<Failure> isFinal) {
    this(caller, pace, sender, isFinal, Stay.NONE);
  }

  Hedge(Caller caller, Pace pace, Sender sender, Predicate<Failure> isFinal, Stay stay) {
    this.caller = caller;
    this.routes = caller.routes();
    this.platform = caller.platform();
    this.pace = pace;
    this.sender = sender;
    this.isFinal = isFinal;
    this.stay = stay;
  }

  /**
   * Returns the first response, or null when no time is left. Throws only a final failure. The
   * pauses follow when all copies have failed.
   */
  Response run(LongSupplier timeLeft, Supplier<Backoff> newPauses) throws Failure {
    LongSupplier left = () -> Platform.isInterrupted() ? 0 : timeLeft.getAsLong();
    Backoff pauses = newPauses.get();
    trouble = "the nodes are silent";
    while (left.getAsLong() > 0) {
      Response response = new Race().run(left);
      if (response != null) {
        trouble = "";
        return response;
      }
      pause(pauses, left);
    }
    return null;
  }

  /** Says why the last run has no response. It is empty after a success. */
  String trouble() {
    return trouble;
  }

  /** Returns timeLeft for a run that begins now, which also reports an outage. */
  LongSupplier warning(Trouble outage, LongSupplier timeLeft) {
    long began = platform.running();
    return () -> {
      long left = timeLeft.getAsLong();
      if (left > 0 && platform.running() - began > OUTAGE_AFTER) {
        outage.report(new UnavailableException(trouble, null));
      }
      return left;
    };
  }

  private long stayLeftAt(Endpoint endpoint) {
    return routes.home().equals(endpoint) ? stay.left().getAsLong() : 0;
  }

  private long busyStayLeftAt(Endpoint endpoint) {
    return Math.min(stayLeftAt(endpoint), stay.busyLeft().getAsLong());
  }

  private boolean waitsOut(Endpoint endpoint, Failure failure) {
    return failure.isOverload() && busyStayLeftAt(endpoint) > 0;
  }

  private void pause(Backoff pauses, LongSupplier left) {
    Nodes.Pause pause = caller.nodes().as(pace.traffic()).beginPause(pauses.next());
    while (true) {
      long rest = Math.min(Math.min(pause.left(), pace.untilLastCall()), left.getAsLong());
      if (rest <= 0) {
        return;
      }
      if (pace.pause(rest)) {
        pauses.reset();
        return;
      }
    }
  }

  /** Makes one try. */
  interface Sender {
    Response send(Caller caller, Endpoint endpoint) throws Failure;
  }

  private record Copy(Endpoint endpoint, long began, Ticket ticket) {}

  private record Result(Copy copy, Response response, Failure failure) {}

  /** Copies that overlap. A race also ends when all of them have failed. */
  private final class Race {
    private final BlockingQueue<Result> results = new LinkedBlockingQueue<>();
    private final Map<Endpoint, Long> due = new HashMap<>(); // of the nodes that have had a copy
    private final List<Copy> underWay = new ArrayList<>(); // the oldest is first
    private final Deque<Copy> inTime = new ArrayDeque<>(); // those younger than an ordinary try
    private long widenAt = platform.monotonic();
    private int tries;
    private Endpoint first; // where it has begun
    private boolean turnedAway; // by a busy node
    private volatile boolean over;

    Response run(LongSupplier left) throws Failure {
      try {
        return awaitResponse(left);
      } finally {
        over = true;
      }
    }

    private Response awaitResponse(LongSupplier left) throws Failure {
      Backoff pauses = pace.shortPauses();
      while (left.getAsLong() > 0) {
        if (heldFor() <= 0) {
          blameOverdue();
        }
        Result result = platform.poll(results, Math.min(sendIfDue(), left.getAsLong()));
        if (result == null) {
          continue;
        }
        if (result.response() != null) {
          moveTo(result.copy());
          retireBefore(result.copy());
          return result.response();
        }
        if (isFinal.test(result.failure())) {
          throw result.failure();
        }
        trouble = result.failure().getMessage();
        underWay.remove(result.copy());
        inTime.remove(result.copy());
        Endpoint failed = result.copy().endpoint();
        long now = platform.monotonic();
        if (waitsOut(failed, result.failure())) {
          turnedAway = true;
          long asked = Math.min(result.failure().head().number("Retry-After"), 60) * 1000;
          due.put(failed, now + Math.min(asked + pauses.next(), busyStayLeftAt(failed)));
          continue;
        }
        if (underWay.isEmpty()) {
          break;
        }
        due.put(failed, now + Math.min(pauses.next(), pace.untilLastCall()));
        widenAt = pace.isPatient() ? now : widenAt; // a report has no time for a second wait
      }
      return null;
    }

    /** Starts the next copy and returns 0, or returns the time until it is due. */
    private long sendIfDue() {
      long held = heldFor();
      if (held > 0 && hasCopy(first)) {
        return held;
      }
      List<Endpoint> all = routes.endpoints();
      Collections.rotate(all, -Math.max(all.indexOf(routes.firstFor(pace.traffic())), 0));
      Endpoint next =
          held > 0 ? first : Collections.min(all, Comparator.comparingLong(this::dueAt));
      long now = platform.monotonic();
      if (dueAt(next) > now) {
        return dueAt(next) - now;
      }
      Budget budget = caller.nodes().pool().budget();
      var lane = Pool.Lane.of(next, pace.traffic());
      long repeatAfter = pace.repeatAfter(caller.tryTimeout());
      if (first == null) {
        first = next;
      }
      tries++;
      if (tries <= Budget.QUICK_COPIES && budget.isLossy(lane)) {
        repeatAfter = Math.min(repeatAfter, Budget.QUICK_COPY_AFTER);
      }
      if (due.put(next, now + repeatAfter) == null) {
        widenAt = now + pace.copyAfter();
      }
      Ticket ticket = Ticket.ofCopy();
      if (!hasCopy(next)) {
        start(next, ticket);
      } else if (!pace.isPatient()) {
        budget.markSlow(next); // the copy pays once its dial has succeeded
        start(next, ticket);
      } else if (all.size() == 1 && budget.spend(lane, ticket)) {
        start(next, ticket);
      }
      return 0;
    }

    /** Returns for how long it gets no further copies. That ends if the consumer moves. */
    private long heldFor() {
      if (turnedAway) {
        return busyStayLeftAt(first);
      }
      return stay.canWait().getAsBoolean() ? stayLeftAt(first) : 0;
    }

    private boolean hasCopy(Endpoint endpoint) {
      return underWay.stream().anyMatch(copy -> copy.endpoint().equals(endpoint));
    }

    private long dueAt(Endpoint endpoint) {
      return due.getOrDefault(endpoint, widenAt);
    }

    // A copy that has lost the race continues, because that saves its connection.
    private void start(Endpoint endpoint, Ticket ticket) {
      var copy = new Copy(endpoint, platform.running(), ticket);
      underWay.add(copy);
      inTime.add(copy);
      Nodes nodes = caller.nodes().as(pace.beginTry()).onlyWhile(() -> !over).holding(ticket);
      Caller lingering = Caller.withTryTimeout(nodes, Traffic.LINGER);
      try {
        platform.start("renewal", Loops.surviving(() -> results.add(send(lingering, copy))));
      } catch (OutOfMemoryError e) { // the copies under way may still succeed
        results.add(failedLocally(copy, e));
      }
    }

    private Result send(Caller lingering, Copy copy) {
      try {
        return new Result(copy, sender.send(lingering, copy.endpoint()), null);
      } catch (Failure failure) {
        if (!over && !waitsOut(copy.endpoint(), failure)) {
          routes.switchFrom(copy.endpoint(), failure);
        }
        return new Result(copy, null, failure);
      } catch (RuntimeException | Error e) { // without a result, its node might get no other copy
        return failedLocally(copy, e);
      }
    }

    private Result failedLocally(Copy copy, Throwable why) {
      return new Result(copy, null, new Failure(Failure.Kind.LOCAL, true, why.toString(), why));
    }

    private void blameOverdue() {
      long overdue = platform.running() - caller.tryTimeout();
      while (!inTime.isEmpty() && inTime.peek().began() <= overdue) {
        routes.markFaulty(inTime.remove().endpoint());
      }
    }

    private void retireBefore(Copy winner) {
      over = true; // so that their end doesn't count against the node
      List<Ticket> forerunners = underWay.subList(0, underWay.indexOf(winner)).stream()
          .filter(copy -> copy.endpoint().equals(winner.endpoint())).map(Copy::ticket).toList();
      var lane = Pool.Lane.of(winner.endpoint(), pace.traffic());
      caller.nodes().pool().noteSuccess(lane, winner.began(), forerunners);
    }

    // Later calls must not wait for a node that was overtaken. Its late response clears its name.
    private void moveTo(Copy winner) {
      underWay.subList(0, underWay.indexOf(winner)).stream().map(Copy::endpoint)
          .filter(slow -> !slow.equals(winner.endpoint())).forEach(routes::markFaulty);
      if (due.size() > 1 && due.containsKey(routes.firstFor(pace.traffic()))) {
        routes.prefer(pace.traffic(), winner.endpoint());
      }
    }
  }
}
