package io.fencekv;

import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicBoolean;

/** Finds out which cluster may grant locks. client/census.go has the same rules. */
final class Census {
  private static final long LIMIT = 2000; // for silent endpoints
  private static final long RECOUNT_AFTER = 60_000; // if only one node has responded
  private static final long POLL = 20;

  private final AtomicBoolean counting = new AtomicBoolean();
  private volatile Result result = new Result("", false, Long.MIN_VALUE);

  /** Moves the client to the cluster that most of its endpoints belong to. */
  void chooseCluster(Nodes nodes, long deadline) {
    Platform platform = nodes.platform();
    Result last = result;
    if (last.store().equals(nodes.routes().store().id()) && platform.running() < last.until()
        || nodes.routes().endpoints().size() == 1) {
      return;
    }
    while (last.equals(result) && !Platform.isInterrupted()) {
      if (counting.compareAndSet(false, true)) {
        try {
          update(nodes, deadline);
        } finally {
          counting.set(false);
        }
        break;
      }
      platform.sleep(POLL);
    }
    if (result.tied()) {
      throw new UnavailableException(
          "the endpoints belong to different clusters, and none has the most nodes\n"
              + "Run fencekv status, and list the nodes of one cluster only. "
              + "After a recovery, stop the old cluster's nodes.",
          null);
    }
  }

  private void update(Nodes nodes, long deadline) {
    long now = nodes.platform().running();
    Map<String, Integer> counts = count(nodes, now + Math.min(LIMIT, (deadline - now) / 2));
    if (Platform.isInterrupted()) {
      return;
    }
    var most = Collections.max(counts.entrySet(), Map.Entry.comparingByValue());
    if (Collections.frequency(counts.values(), most.getValue()) > 1) {
      result = new Result("", true, now);
      return;
    }
    nodes.routes().moveTo(most.getKey());
    long until = most.getValue() > 1 ? Long.MAX_VALUE : now + RECOUNT_AFTER;
    result = new Result(most.getKey(), false, until);
  }

  /** Counts the nodes of each store, until most endpoints agree or the time is up. */
  private static Map<String, Integer> count(Nodes nodes, long end) {
    Platform platform = nodes.platform();
    List<Endpoint> all = nodes.routes().endpoints();
    var heads = new LinkedBlockingQueue<Head>();
    all.forEach(each -> platform.start("census", () -> heads.add(nodes.identify(each, end))));
    String own = nodes.routes().store().id(); // a node of it has served the client
    var counts = new HashMap<>(Map.of(own, own.isEmpty() ? 0 : 1));
    var names = new HashMap<String, List<String>>();
    int left = all.size();
    while (left > 0 && platform.running() < end && !Platform.isInterrupted()) {
      Head head = platform.poll(heads, end - platform.running());
      if (head == null) {
        continue;
      }
      left--;
      if (!head.storeId().isEmpty()) {
        List<String> named = names.computeIfAbsent(head.storeId(), store -> new ArrayList<>());
        named.add(head.text("Fencekv-Node"));
        counts.put(head.storeId(), Set.copyOf(named).size());
        if (counts.get(head.storeId()) > 1 && 2 * named.size() > all.size()) {
          break;
        }
      }
    }
    return counts;
  }

  private record Result(String store, boolean tied, long until) {}
}
