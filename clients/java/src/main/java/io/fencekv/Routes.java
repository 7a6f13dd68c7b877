package io.fencekv;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** Remembers what responses say about the cluster, and chooses the node for a try. */
final class Routes {
  private static final long AVOID_FAULTY_FOR = 300_000; // meanwhile the others forward calls
  private static final long MAX_BASE_AGE = 5000; // the store keeps its records for 15 s or more

  private final Platform platform;
  private final List<Endpoint> listed;
  private final Pool pool;
  private final OwnStore store = new OwnStore();
  private final Census census = new Census();
  private final PatientBackoff backoff;

  // Guarded by this.
  private final Map<Endpoint, Long> avoidUntil = new HashMap<>();
  private Endpoint current; // gets the next try, and follows the leader
  private Endpoint home; // serves followers, watches and stale reads, until it fails
  private long revision;
  private String revisionStore = "";
  private Platform.Moment revisionSeen;

  Routes(Platform platform, List<Endpoint> listed, Pool pool) {
    this.platform = platform;
    this.listed = listed;
    this.pool = pool;
    this.backoff = new PatientBackoff(platform);
    this.current = listed.get(0);
    this.home = current;
  }

  OwnStore store() {
    return store;
  }

  Census census() {
    return census;
  }

  PatientBackoff backoff() {
    return backoff;
  }

  /** Makes the client use a store, and forget the revision of another one. */
  synchronized void moveTo(String storeId) {
    if (!storeId.isEmpty() && !storeId.equals(store.id())) {
      store.moveTo(storeId);
      revisionSeen = null;
    }
  }

  /** Returns the listed endpoints, once for each address of their names. */
  List<Endpoint> endpoints() {
    var all = new ArrayList<Endpoint>();
    for (Endpoint each : listed) {
      for (int i = 0; i < Math.max(pool.countAddresses(each), 1); i++) {
        all.add(new Endpoint(each.url(), each.host(), each.port(), i));
      }
    }
    return all;
  }

  boolean mayHaveSeveral() {
    return listed.size() > 1 || pool.countAddresses(listed.get(0)) != 1;
  }

  /** Returns where a call begins. */
  synchronized Endpoint firstFor(Traffic traffic) {
    return traffic.follows() ? home : current;
  }

  synchronized Endpoint home() {
    return home;
  }

  synchronized void prefer(Traffic traffic, Endpoint endpoint) {
    if (traffic.follows()) {
      home = endpoint;
    } else {
      current = endpoint;
    }
  }

  /** Returns the node for the next try. Later calls go there, unless they have already moved. */
  synchronized Endpoint switchFrom(Endpoint failed, Failure why) {
    if (why.is(Failure.Kind.LOCAL) || why.is(Failure.Kind.FINAL) || Platform.isInterrupted()) {
      return failed;
    }
    List<Endpoint> all = endpoints();
    Endpoint next = all.get((all.indexOf(failed) + 1) % all.size());
    current = current.equals(failed) ? next : current;
    home = home.equals(failed) ? next : home;
    return next;
  }

  synchronized void markFaulty(Endpoint endpoint) {
    avoidUntil.put(endpoint, platform.monotonic() + AVOID_FAULTY_FOR);
    store.markFaulty(endpoint);
  }

  synchronized void learn(Endpoint endpoint, Head head) {
    long named = head.number("Fence-Revision");
    if (head.has("Fence-Revision") && !"true".equals(head.text("Idempotency-Replayed"))
        && (named >= revision || OwnStore.differ(head.storeId(), revisionStore))) {
      setRevision(named, head.storeId());
    }
    if (head.status() >= 500 || head.status() == 429) {
      return; // this node may be wrong about the leader, too
    }
    store.learn(endpoint, head.storeId());
    avoidUntil.remove(endpoint);
    avoidUntil.values().removeIf(until -> until < platform.monotonic());
    // A response can name any address, so secrets and data go only to the listed ones.
    current = Stream.concat(Stream.of(endpoint), endpoints().stream())
        .filter(e -> e.url().equals(head.text("Fencekv-Leader")) && !avoidUntil.containsKey(e))
        .findFirst().orElse(current);
  }

  synchronized void setRevision(long seen, String storeId) {
    revision = seen;
    revisionStore = storeId.isEmpty() ? revisionStore : storeId;
    revisionSeen = platform.now();
  }

  /** Returns a new request, if a revision is recent enough to be its base. */
  synchronized Optional<Request> newRequest() {
    return Optional.ofNullable(revisionSeen)
        .filter(seen -> platform.since(seen) <= MAX_BASE_AGE)
        .map(seen -> Request.random(revision, revisionStore));
  }
}
