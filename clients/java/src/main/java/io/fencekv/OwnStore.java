package io.fencekv;

import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** Keeps a client with the first store that serves it, until that is replaced. */
final class OwnStore {
  private final Set<Endpoint> confirmed = new HashSet<>(); // responded, and has not failed since
  private final Set<Endpoint> served = new HashSet<>(); // responded at some time
  // Those that were asked in vain since the store last responded, with the store that they named.
  private final Map<Endpoint, String> missing = new HashMap<>();
  private String id = "";

  /** Reports whether two IDs are known and differ. A node without a cluster names none. */
  static boolean differ(String one, String other) {
    return !one.isEmpty() && !other.isEmpty() && !one.equals(other);
  }

  synchronized String id() {
    return id;
  }

  synchronized void moveTo(String store) {
    id = store;
    confirmed.clear();
    served.clear();
    missing.clear();
  }

  synchronized boolean isKnown() {
    return !id.isEmpty();
  }

  synchronized boolean isConfirmed(Endpoint endpoint) {
    return confirmed.contains(endpoint);
  }

  synchronized void markFaulty(Endpoint endpoint) {
    confirmed.remove(endpoint);
    missing.putIfAbsent(endpoint, "");
  }

  /** Reports whether a node that has named a store may serve the client. */
  synchronized boolean accepts(Endpoint endpoint, String named, List<Endpoint> listed) {
    if (differ(id, named)) {
      missing.put(endpoint, named);
      var votes = listed.stream().filter(each -> named.equals(missing.get(each))).toList();
      if (!missing.keySet().containsAll(listed)
          || 2 * votes.size() <= listed.size() && Collections.disjoint(served, votes)) {
        return false;
      }
      adopt(endpoint, named);
    } else if (named.equals(id)) {
      confirm(endpoint);
    }
    return true;
  }

  /** Notes that a node has served a call. */
  synchronized void learn(Endpoint endpoint, String named) {
    if (id.isEmpty() && !named.isEmpty()) {
      adopt(endpoint, named);
    }
  }

  private void adopt(Endpoint endpoint, String named) {
    moveTo(named);
    confirm(endpoint);
  }

  private void confirm(Endpoint endpoint) {
    served.removeIf(each -> !missing.getOrDefault(each, "").isEmpty());
    missing.clear();
    confirmed.add(endpoint);
    served.add(endpoint);
  }
}
