package io.fencekv;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/**
 * The leases under which each thread works. A lease that is lost, or that another thread has
 * closed, stays here. Otherwise the rest of its job would run as if it had never needed a lock.
 */
final class ThreadLeases {
  /** Limits the memory of a thread that takes locks, and leaves them to others to close. */
  private static final int MAX_ENDED = 100;

  /** The newest come last. A thread without leases has no list. */
  private static final ThreadLocal<List<Lease>> OF_THREAD = new ThreadLocal<>();

  private ThreadLeases() {}

  /** Returns the current thread's newest lease of each lock, the innermost first. */
  static List<Lease> current() {
    List<Lease> all = OF_THREAD.get();
    if (all == null) {
      return List.of();
    }
    List<Lease> newest = new ArrayList<>();
    Set<String> locks = new HashSet<>();
    for (int i = all.size() - 1; i >= 0; i--) {
      if (locks.add(all.get(i).resource())) {
        newest.add(all.get(i));
      }
    }
    return newest;
  }

  static void add(Lease lease) {
    if (OF_THREAD.get() == null) {
      OF_THREAD.set(new ArrayList<>());
    }
    List<Lease> all = OF_THREAD.get();
    int ended = 0;
    for (int i = all.size() - 1; i >= 0 && all.size() > MAX_ENDED; i--) {
      if (!all.get(i).isHeld() && ++ended > MAX_ENDED) {
        all.remove(i);
      }
    }
    all.add(lease);
  }

  static void remove(Lease lease) {
    List<Lease> all = OF_THREAD.get();
    while (all != null && all.contains(lease)) { // a lambda would fail with a full heap
      removeOnce(lease);
    }
  }

  /** Adds leases, which are in the order of {@link #current}, until the result has run. */
  static Runnable enter(List<Lease> leases) {
    for (int i = leases.size() - 1; i >= 0; i--) {
      add(leases.get(i));
    }
    return () -> leases.forEach(ThreadLeases::removeOnce);
  }

  /** The thread may have had the lease before, as when an executor lets the caller run a task. */
  private static void removeOnce(Lease lease) {
    List<Lease> all = OF_THREAD.get();
    if (all != null && all.contains(lease)) {
      all.remove(all.lastIndexOf(lease));
      if (all.isEmpty()) {
        OF_THREAD.remove();
      }
    }
  }

  static Runnable wrap(List<Lease> leases, Runnable task) {
    return () -> {
      Runnable leave = enter(leases);
      try {
        task.run();
      } finally {
        leave.run();
      }
    };
  }
}
