package io.fencekv;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;

/** Keeps the newest report of a consumer in a registered key. */
final class Reporter {
  private final Caller caller;
  private final Tasks tasks;
  private final String key;
  private volatile boolean started;
  private volatile boolean lastWasHealthy;

  // Of a document's reports, which one thread sends at a time.
  private String store;
  private long failed; // the first revision that was refused since it was healthy

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private Map<String, Object> report;
  private Registration registration; // null before the first report
  private boolean closed;

  Reporter(Caller caller, Tasks tasks, List<String> prefixes, String name) {
    this.caller = caller;
    this.tasks = tasks;
    this.key = "rollouts/" + prefixes.get(prefixes.size() - 1) + "@consumers/" + UUID.randomUUID();
    for (String prefix : prefixes) {
      if (!prefix.endsWith("/") || key.startsWith(prefix)) {
        throw new IllegalArgumentException(
            "a follower of " + Json.quote(prefix) + " can't report. Pass a prefix such as app/");
      }
    }
    this.report = Map.of("name", name, "prefixes", prefixes, "stages", true,
        "startedMs", caller.platform().wall(), "running", 0);
  }

  String key() {
    return key;
  }

  /** From now on, close is an orderly exit in every state. */
  void markStarted() {
    started = true;
  }

  void send(String state, Admission.View view, String reason) {
    send(state, view.tree().position().revision(), view.held(), Map.of("reason", reason));
  }

  /** Also says what was tried last, because a consumer is no canary for a change without effect. */
  void send(String state, ConfigSource.Answer answer, String reason) {
    long revision = answer.position().revision();
    var more = new HashMap<String, Object>();
    if (!answer.position().storeId().equals(store)) { // the old revisions mean nothing there
      failed = 0;
      more.putAll(Map.of("running", 0, "runningHeld", List.of(), "tried", Map.of("revision", 0)));
    }
    if ("healthy".equals(state)) {
      failed = 0;
    } else {
      more.put("tried", Map.of("revision", revision, "held", answer.held()));
    }
    if ("refused".equals(state) && failed == 0) {
      failed = revision;
    }
    more.putAll(Map.of("reason", reason, "failed", failed));
    send(state, revision, answer.held(), more);
    store = answer.position().storeId();
  }

  /** Waits a moment for the store unless all is well, so that a crash counts against the keys. */
  private void send(String state, long revision, List<?> held, Map<String, ?> more) {
    var fields = new HashMap<String, Object>(more);
    fields.putAll(Map.of("state", state, "revision", revision, "held", held));
    boolean healthy = "healthy".equals(state);
    if (healthy) {
      fields.putAll(Map.of("running", revision, "runningHeld", held));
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

  /** Logs again why rollouts can't see the program, if that is still so. */
  void repeatWarning() {
    lock.lock();
    try {
      if (registration != null) {
        registration.problem().ifPresent(problem -> Log.warn(Registration.UNSEEN, problem));
      }
    } finally {
      lock.unlock();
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
    lastWasHealthy = healthy;
    if (registration == null) {
      registration = Registration.ofReport(caller, key, Json.write(next), !healthy)
          .withFarewell(this::farewell).start(tasks);
    } else {
      registration.replace(Json.write(next), !healthy);
    }
    report = next; // last, so that an update that was cut short can be repeated
    return registration;
  }

  private String farewell() {
    return started || lastWasHealthy || Termination.isUnderWay() ? "the consumer has stopped" : "";
  }
}
