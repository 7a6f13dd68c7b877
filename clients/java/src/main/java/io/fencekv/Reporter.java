package io.fencekv;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Keeps the newest report of a consumer in a registered key. A report combines what the program
 * says about its values with the phase of its health check.
 */
final class Reporter {
  private final Caller caller;
  private final Tasks tasks;
  private final String key;
  private volatile boolean started;
  private volatile boolean lastWasHealthy; // by what the program has said
  private volatile String passReport; // that a canary leaves at an orderly exit, or null
  private volatile String failuresReport; // that adds failed checks at an orderly exit, or null
  private final HealthChecker checker;

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private final Probation probation; // never begins with a health check
  private Statement said; // null before the first
  private HealthState.Phase publishedPhase;
  private String publishedWarning;
  private String publishedFailure;
  private long notedFailures; // in failuresReport
  private String store;
  private long failed; // the first revision that was refused since it was healthy
  private Map<String, Object> report;
  private Registration registration; // null before the first report
  private boolean closed;

  Reporter(Caller caller, Tasks tasks, List<String> prefixes, String name, HealthOptions health) {
    this.caller = caller;
    this.tasks = tasks;
    this.key = "rollouts/" + prefixes.getLast() + "@consumers/" + UUID.randomUUID();
    for (String prefix : prefixes) {
      if (!prefix.endsWith("/") || key.startsWith(prefix)) {
        throw new IllegalArgumentException(
            "a follower of " + Json.quote(prefix) + " can't report. Pass a prefix such as app/");
      }
    }
    this.checker = new HealthChecker(caller.platform(), tasks, health, lock);
    this.probation = new Probation(caller.platform(), lock, this::publish);
    this.report = Map.of("name", name, "prefixes", prefixes, "stages", true,
        "startedMs", caller.platform().wall(), "running", 0, "hasCheck", checker.hasCheck());
  }

  String key() {
    return key;
  }

  /** From now on, close is an orderly exit in every state. */
  void markStarted() {
    started = true;
  }

  /** Starts the thread of the health check. Its calls begin once the program says healthy. */
  void startChecker() {
    checker.start(() -> {
      if (said != null && hasCheckerNews()) {
        publish();
      }
    });
  }

  void stopChecks() {
    checker.stop();
  }

  /** A node needs the history to tell whether a change has caused a sickness. */
  void send(String state, Admission.View view, String reason) {
    Position position = view.tree().position();
    send(new Statement(state, position, view.held(), view.canary(), reason, checker.hasCheck()));
  }

  void send(String state, ConfigSource.Answer answer, String reason) {
    send(new Statement(state, answer.position(), answer.held(), answer.canary(), reason, true));
  }

  /** Waits a moment for the store unless all is well, so that a crash counts against the keys. */
  private void send(Statement next) {
    Registration updated;
    lock.lock();
    try {
      if (closed) {
        return;
      }
      if (!next.position().storeId().equals(store)) {
        probation.cancel();
      }
      probation.noteSaid(next.state(), next.canary() && !checker.hasCheck());
      said = next;
      lastWasHealthy = next.isHealthy();
      checker.noteSaid(next.state());
      updated = publish();
    } finally {
      lock.unlock();
    }
    if (updated != null && !next.isHealthy()) {
      updated.awaitPut();
    }
  }

  /** Logs again why rollouts can't see the program, if that is still so. */
  void repeatWarning() {
    lock.lock();
    try {
      if (registration != null) {
        registration.problem().ifPresent(problem -> Log.warnAside(Registration.UNSEEN, problem));
      }
    } finally {
      lock.unlock();
    }
  }

  void close() {
    checker.stop();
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

  private boolean hasCheckerNews() {
    boolean hasOtherCause =
        checker.phase() == HealthState.Phase.SICK && !checker.failure().equals(publishedFailure);
    return checker.phase() != publishedPhase || !checker.warning().equals(publishedWarning)
        || hasOtherCause || checker.unreportedFailures() != notedFailures;
  }

  /** Makes the newest report. Returns null if there was nothing to write. */
  private Registration publish() {
    HealthState.Phase phase = checker.phase();
    String state = combine(phase);
    boolean healthy = "healthy".equals(state);
    boolean sick = said.isHealthy() && phase == HealthState.Phase.SICK;
    long revision = said.position().revision();
    Map<String, Object> fields = new HashMap<>();
    if (said.withHistory()) {
      addHistory(fields, state);
    }
    fields.putAll(Map.of("state", state, "revision", revision, "held", said.held(), "sick", sick,
        "reason", sick ? "fails its health check: " + checker.failure() : said.reason()));
    fields.put("checkFailure", said.isHealthy() ? checker.warning() : "");
    if (healthy) {
      fields = passFields(fields);
    }
    boolean passesAtExit = isAwaited(state) && probation.passesAtExit();
    passReport = passesAtExit ? Json.write(withFields(passFields(fields))) : null;
    Registration updated = update(fields, healthy);
    if (healthy) {
      probation.cancel();
    }
    notedFailures = checker.unreportedFailures();
    failuresReport = healthy && notedFailures > 0
        ? Json.write(withFields(Map.of("failedChecks", notedFailures))) : null;
    store = said.position().storeId();
    publishedPhase = phase;
    publishedWarning = checker.warning();
    publishedFailure = checker.failure();
    return updated;
  }

  /** Reports whether other instances may wait for a pass that needs no health check. */
  private boolean isAwaited(String state) {
    boolean isCanary = said.canary() || "trying".equals(state);
    return isCanary && said.isHealthy() && !checker.hasCheck();
  }

  /** Returns the fields of a report as they are once the program counts as healthy. */
  private Map<String, Object> passFields(Map<String, Object> fields) {
    var passed = new HashMap<>(fields);
    passed.putAll(Map.of(
        "state", "healthy", "running", said.position().revision(), "runningHeld", said.held()));
    passed.replace("failed", 0L);
    return passed;
  }

  /** Returns the state to report. A refusal of values wins. */
  private String combine(HealthState.Phase phase) {
    if (said.isHealthy() && probation.lasts()) {
      return "trying";
    }
    if (!said.isHealthy() || phase == HealthState.Phase.WELL) {
      return said.state();
    }
    return phase == HealthState.Phase.SICK ? "refused" : "trying";
  }

  /** Adds the first failure, and the last trial. A change without effect makes nobody a canary. */
  private void addHistory(Map<String, Object> fields, String state) {
    long revision = said.position().revision();
    if (!said.position().storeId().equals(store)) { // the old revisions mean nothing there
      failed = 0;
      fields.putAll(Map.of("running", 0, "runningHeld", List.of(), "tried", Map.of("revision", 0)));
    }
    if (!said.isHealthy()) { // sickness is no trial
      fields.put("tried", Map.of("revision", revision, "held", said.held()));
    }
    if ("healthy".equals(state)) {
      failed = 0;
    } else if ("refused".equals(state) && failed == 0) {
      failed = revision;
    }
    fields.put("failed", failed);
  }

  private Map<String, Object> withFields(Map<String, Object> fields) {
    var next = new HashMap<>(report);
    next.putAll(fields);
    next.values().removeIf(List.of("", List.of(), false)::contains);
    return next;
  }

  private Registration update(Map<String, Object> fields, boolean healthy) {
    Map<String, Object> next = withFields(fields);
    if (closed || next.equals(report)) {
      return null;
    }
    if (registration == null) {
      registration = Registration.ofReport(caller, key, Json.write(next), !healthy)
          .withFarewell(this::lastReport, this::farewell).start(tasks);
    } else {
      registration.replace(Json.write(next), !healthy);
    }
    report = next; // last, so that an update that was cut short can be repeated
    return registration;
  }

  /**
   * Adds failed checks, or lets a short job pass. A shutdown hook can't tell such a job from a
   * crash, so it lets none pass.
   */
  private Optional<String> lastReport() {
    return Optional.ofNullable(passReport).filter(unused -> !Termination.mayFollowCrash())
        .or(() -> Optional.ofNullable(failuresReport));
  }

  private String farewell() {
    return started || lastWasHealthy || Termination.isUnderWay() ? "the consumer has stopped" : "";
  }

  /** What the program says about its values. */
  private record Statement(String state, Position position, List<?> held, boolean canary,
      String reason, boolean withHistory) {
    boolean isHealthy() {
      return "healthy".equals(state);
    }
  }
}
