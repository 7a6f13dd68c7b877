package io.fencekv;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Paces patient tries at silent endpoints, because each needs a new connection. An endpoint is
 * silent from such a try without a response until a node responds there.
 *
 * <p>A client is starved once no call has been served for STARVED_AFTER since following failed.
 * Then an endpoint that responds without serving is silent too, and each pause is about as long as
 * the time between two renewals.
 */
final class PatientBackoff {
  private static final long FIRST_PAUSE = 1000;
  private static final long MAX_PAUSE = 5000;
  private static final long STARVED_AFTER = 15_000; // no election takes that long
  private static final long STARVED_PAUSE = 4000; // the shortest one
  private static final long NEVER = Long.MAX_VALUE;

  private final Platform platform;

  // Guarded by this. The endpoint that was tried longest ago is first.
  private final Map<Endpoint, Silence> silent = new LinkedHashMap<>();
  private long pause; // the last one, without jitter
  private long pausedUntil;
  private long failedAt = NEVER; // following's first failure since a call was served

  PatientBackoff(Platform platform) {
    this.platform = platform;
    this.pausedUntil = platform.monotonic();
  }

  /** Throws the last failure of a silent endpoint, unless its turn has come. */
  void admit(Endpoint endpoint, List<Endpoint> all) throws Failure {
    double share = Backoff.jitter() - 0.5; // from 0 to 1
    synchronized (this) {
      silent.keySet().retainAll(all); // an address that is gone would never take its turn
      Silence last = silent.get(endpoint);
      if (last == null) {
        return;
      }
      long now = platform.monotonic();
      boolean takesTurn = takesTurn(endpoint);
      if (takesTurn ? pauseLeft() > 0 || !isNext(endpoint) : now < last.triedAt() + STARVED_PAUSE) {
        throw last.failure();
      }
      moveToEnd(endpoint, last.failure(), last.isDown());
      if (takesTurn) {
        pause = Math.min(Math.max(2 * pause, FIRST_PAUSE), MAX_PAUSE);
        long least = spares() ? STARVED_PAUSE : pause / 2;
        long most = spares() ? MAX_PAUSE : pause;
        pausedUntil = now + least + Math.round((most - least) * share);
      }
    }
  }

  /** Makes tries at an endpoint fail in a certain way while they are skipped. */
  synchronized void noteSilence(Endpoint endpoint, Failure unsent) {
    noteFailure();
    moveToEnd(endpoint, unsent, !unsent.isTimeout());
  }

  /** Notes a patient try that a node has failed to serve. */
  synchronized void noteUnserved(Endpoint endpoint, Failure unsent) {
    noteFailure();
    if (isStarved()) {
      moveToEnd(endpoint, unsent, false);
    }
  }

  /** Notes any response of a node, to a call of any kind. Reports whether it is not silent now. */
  synchronized boolean noteResponse(Endpoint endpoint, Sign sign) {
    // A node that has just returned may have an election ahead.
    if (sign == Sign.SERVED || isDown(endpoint)) {
      failedAt = NEVER;
    }
    Silence last = silent.get(endpoint);
    if (last != null && isStarved() && (sign == Sign.UNSERVED || last.failure().hasCode())) {
      return false; // no news
    }
    silent.remove(endpoint);
    return true;
  }

  /** Makes the next pause a short one. The one under way stays. */
  synchronized void noteSuccess() {
    pause = 0;
  }

  synchronized boolean areSilent(List<Endpoint> endpoints) {
    return silent.keySet().containsAll(endpoints);
  }

  synchronized long pauseLeft() {
    return pausedUntil - platform.monotonic();
  }

  private void noteFailure() {
    failedAt = Math.min(failedAt, platform.monotonic());
  }

  private void moveToEnd(Endpoint endpoint, Failure unsent, boolean down) {
    silent.remove(endpoint);
    silent.put(endpoint, new Silence(unsent, down, platform.monotonic()));
  }

  private boolean isStarved() {
    return failedAt <= platform.monotonic() - STARVED_AFTER;
  }

  private boolean isDown(Endpoint endpoint) {
    return silent.containsKey(endpoint) && silent.get(endpoint).isDown();
  }

  /** Reports whether the client is starved, and a silent endpoint may run. */
  private boolean spares() {
    return isStarved() && !silent.values().stream().allMatch(Silence::isDown);
  }

  /** A dead node takes no turn from those that run. It gets a dial about once in a pause. */
  private boolean takesTurn(Endpoint endpoint) {
    return !isDown(endpoint) || !spares();
  }

  private boolean isNext(Endpoint endpoint) {
    return silent.keySet().stream().filter(this::takesTurn).limit(1).anyMatch(endpoint::equals);
  }

  /** What a response shows about a node. */
  enum Sign {
    /** It has decided on a call, even if it has refused it. */
    SERVED,
    /** It is busy, or has no leader. */
    UNSERVED,
    /** It runs, and so has a status. */
    ALIVE;

    static Sign of(Call call, Head head) {
      if (head.status() >= 500 || head.status() == 429) {
        return UNSERVED;
      }
      return call.isStatus() ? ALIVE : SERVED;
    }
  }

  /** An endpoint is down if it has closed or refused a connection. A try costs it no work. */
  private record Silence(Failure failure, boolean isDown, long triedAt) {}
}
