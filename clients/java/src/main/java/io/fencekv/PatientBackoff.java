package io.fencekv;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/**
 * Paces patient tries at silent endpoints, because each needs a new connection. An endpoint is
 * silent from such a try without a response until a node responds there.
 */
final class PatientBackoff {
  private static final long FIRST_PAUSE = 1000;
  private static final long MAX_PAUSE = 5000;

  private final Platform platform;

  // Guarded by this. The endpoint that was tried longest ago is first.
  private final Map<Endpoint, Failure> silent = new LinkedHashMap<>();
  private long pause; // the last one, without jitter
  private long pausedUntil;

  PatientBackoff(Platform platform) {
    this.platform = platform;
    this.pausedUntil = platform.monotonic();
  }

  /** Throws the last failure of a silent endpoint, unless its turn has come. */
  void admit(Endpoint endpoint, List<Endpoint> all) throws Failure {
    double share = 0.25 + Backoff.jitter() / 2; // from a half to all of the pause
    synchronized (this) {
      silent.keySet().retainAll(all); // an address that is gone would never take its turn
      Failure last = silent.get(endpoint);
      if (last == null) {
        return;
      }
      if (pauseLeft() > 0 || !List.copyOf(silent.keySet()).get(0).equals(endpoint)) {
        throw last;
      }
      noteSilence(endpoint, last);
      pause = Math.min(Math.max(2 * pause, FIRST_PAUSE), MAX_PAUSE);
      pausedUntil = platform.monotonic() + Math.round(pause * share);
    }
  }

  /** Makes tries at an endpoint fail in a certain way while they are skipped. */
  synchronized void noteSilence(Endpoint endpoint, Failure unsent) {
    silent.remove(endpoint);
    silent.put(endpoint, unsent);
  }

  synchronized void noteResponse(Endpoint endpoint) {
    silent.remove(endpoint);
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
}
