package io.fencekv;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;

/** Keeps the newest report of a consumer in a registered key. */
final class Reporter {
  private static final long TTL = 15_000;

  private final Caller caller;
  private final Tasks tasks;
  private final String key;

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private Map<String, Object> report;
  private Registration registration; // null before the first report
  private boolean closed;

  Reporter(Caller caller, Tasks tasks, String prefix, String name) {
    this.caller = caller;
    this.tasks = tasks;
    this.key = "rollouts/" + prefix + "@consumers/" + UUID.randomUUID();
    if (!prefix.endsWith("/") || key.startsWith(prefix)) {
      throw new IllegalArgumentException(
          "a follower of " + Json.quote(prefix) + " can't report. Pass a prefix such as app/");
    }
    this.report = Map.of("name", name, "prefixes", List.of(prefix), "stages", true,
        "startedMs", caller.platform().wall(), "running", 0);
  }

  String key() {
    return key;
  }

  /** Waits a moment for the store unless all is well, so that a crash counts against the view. */
  void send(String state, Admission.View view, String reason) {
    long revision = view.tree().position().revision();
    var fields = new HashMap<String, Object>(
        Map.of("state", state, "reason", reason, "revision", revision, "held", view.held()));
    boolean healthy = "healthy".equals(state);
    if (healthy) {
      fields.putAll(Map.of("running", revision, "runningHeld", view.held()));
    }
    Registration updated;
    lock.lock();
    try {
      updated = update(fields, healthy);
    } finally {
      lock.unlock();
    }
    if (updated != null && !healthy) {
      updated.awaitPut();
    }
  }

  void close() {
    lock.lock();
    try {
      closed = true;
      if (registration != null) {
        registration.close();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Returns null if there was nothing to write. */
  private Registration update(Map<String, Object> fields, boolean healthy) {
    var next = new HashMap<>(report);
    next.putAll(fields);
    next.values().removeIf(value -> "".equals(value) || List.of().equals(value));
    if (closed || next.equals(report)) {
      return null;
    }
    report = next;
    if (registration == null) {
      registration = new Registration(caller, key, Json.write(next), TTL).start(tasks);
    } else {
      registration.replace(Json.write(next), healthy ? "the consumer has stopped" : "");
    }
    return registration;
  }
}
