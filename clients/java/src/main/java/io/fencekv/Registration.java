package io.fencekv;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * Keeps a key in the store until you close it, and puts it back after an outage or a restore. It
 * is no lock and has no token, so your program keeps working whatever happens to the store.
 */
public final class Registration implements AutoCloseable {
  private static final long HORIZON = 4500; // a longer TTL doesn't delay the return of a lost key
  private static final long CLOSE_PATIENCE = 3000; // enough for an election
  private static final Set<String> ABOUT_ONE_REQUEST =
      Set.of("not_holder", "request_expired", "request_sealed");
  private static final Set<String> ABOUT_EVERY_VALUE =
      Set.of("unauthenticated", "forbidden", "cluster_conflict");
  static final String UNSEEN = "rollouts can't see this program, so they won't notice if "
      + "it refuses a change or crashes. It keeps trying to send its status report";

  private final Caller caller;
  private final Platform platform;
  private final String key;
  private final long ttl;
  private final Pace pace;
  private final Trouble trouble;
  private final BlockingQueue<Boolean> ended = new LinkedBlockingQueue<>();
  private final AtomicReference<Platform.Moment> closedAt = new AtomicReference<>();
  private final BlockingQueue<Boolean> answered = new ArrayBlockingQueue<>(1);
  private volatile boolean closed; // setting it allocates nothing
  private volatile Tasks tasks;
  private volatile Value wanted;
  private volatile Supplier<Optional<String>> lastValue = Optional::empty;
  private volatile Supplier<String> farewell = () -> "";

  // Only the thread changes these. They are null while the key has no lease.
  private Json grant;
  private volatile Value stored;
  private volatile Response confirmed;
  private ReportLease reportLease;

  private Registration(Caller caller, String name, String value, long ttl, Pace pace) {
    this.caller = caller;
    this.platform = caller.platform();
    this.key = keyFor(name, value);
    this.pace = pace;
    this.trouble = new Trouble(pace.isPatient() ? UNSEEN
        : "can't register " + Json.quote(key) + " at the moment, still trying");
    this.ttl = ttl;
    this.wanted = new Value(Text.utf8(value), pace.traffic() == Traffic.PROMPT);
  }

  static Registration ofServer(Caller caller, String name, String value, long ttl) {
    Pace pace = Pace.urgent(caller.platform(), Math.min(ttl, HORIZON));
    return new Registration(caller, name, value, ttl, pace);
  }

  /** The put of a prompt report skips the backoff, for as long as awaitPut waits. */
  static Registration ofReport(Caller caller, String key, String value, boolean prompt) {
    Pace pace = Pace.ofReport(caller.platform());
    pace.hurry(prompt ? CLOSE_PATIENCE : 0);
    return new Registration(caller, key, value, Pace.REPORT_TTL, pace);
  }

  /** Returns the key that is listed. */
  public String key() {
    return key;
  }

  /** Reports whether the store has confirmed the key within its TTL. This sends no request. */
  public boolean isListed() {
    Response last = confirmed;
    return isOpen() && last != null && last.leaseLeft(platform) > 0;
  }

  /** Returns why the key can't be listed at the moment. That is also logged. */
  public Optional<FencekvException> problem() {
    return trouble.current();
  }

  /** Removes the key, and waits up to 3 seconds for that. Otherwise the key ends with its TTL. */
  @Override
  public void close() {
    beginClose();
    Cleanup.run(this::awaitEnd);
  }

  Registration start(Tasks ofClient) {
    tasks = ofClient;
    tasks.add(this, this::beginClose, this::close);
    try {
      platform.start("registration " + key,
          Loops.surviving(this::keepListed, trouble::noteShortage, this::end));
    } catch (Error e) {
      tasks.remove(this);
      throw e;
    }
    return this;
  }

  /** Makes close store a last value, and delete the key with a reason, unless those are empty. */
  Registration withFarewell(Supplier<Optional<String>> value, Supplier<String> reason) {
    lastValue = value;
    farewell = reason;
    return this;
  }

  /** Gives a report another value. */
  void replace(String value, boolean prompt) {
    wanted = new Value(Text.utf8(value), prompt);
    if (prompt) {
      pace.hurry(CLOSE_PATIENCE);
    }
    pace.wake();
  }

  /** Waits a moment until the newest value is stored, unless there is trouble. */
  void awaitPut() {
    Platform.Moment began = platform.now();
    while (isOpen() && !isCurrent() && problem().isEmpty() && !Platform.isInterrupted()
        && platform.since(began) < CLOSE_PATIENCE) {
      platform.poll(answered, Platform.TICK);
    }
  }

  /** Returns the same key as every other client, so a server keeps it in another language. */
  static String keyFor(String name, String value) {
    if (Text.utf8(name).length == 0) {
      throw new IllegalArgumentException("the name is empty. Pass a key, or a prefix with a slash");
    }
    if (!name.endsWith("/")) {
      return name;
    }
    if (value.matches("(?!\\.\\.?$)[\\w.:\\[\\]-]{1,128}")) {
      return name + value;
    }
    try {
      byte[] hash = MessageDigest.getInstance("SHA-256").digest(Text.utf8(value));
      return name + HexFormat.of().formatHex(hash, 0, 8);
    } catch (NoSuchAlgorithmException e) {
      throw new IllegalStateException("every JDK has SHA-256", e);
    }
  }

  static boolean isRefusal(Failure failure) {
    return failure.is(Failure.Kind.FINAL) || "unauthenticated".equals(failure.code());
  }

  private void end(Throwable failure) {
    stopRenewingReport();
    if (isOpen()) {
      trouble.reportEnd(Json.quote(key) + " is no longer kept listed", failure);
    } else {
      release();
    }
    tasks.remove(this);
    ended.add(true);
  }

  private void keepListed() {
    Backoff pauses = pace.refusalPauses();
    while (isOpen() && !Platform.isInterrupted()) {
      long pause = 100;
      Value content = wanted;
      String refusal = "";
      try {
        Response granted = putWithLease(content);
        if (granted != null && !granted.json().text("leaseId").isEmpty()) {
          pauses.reset();
          grant = granted.json();
          confirmed = granted;
          noteStored(content);
          if (pace.isPatient()) {
            keepUpdating(granted);
          } else {
            keepRenewing(granted);
          }
        }
      } catch (Failure failure) {
        if (!ABOUT_ONE_REQUEST.contains(failure.code())) {
          trouble.report(failure.toException());
          // A lock ends soon, and a credential is often replaced soon.
          long whileLocked = pace.isPatient() ? 5000 : 1000;
          var limits = Map.of("lock_held", whileLocked, "unauthenticated", 10_000L);
          refusal = failure.code();
          pause = Math.min(pauses.next(), limits.getOrDefault(refusal, Long.MAX_VALUE));
        }
      }
      boolean outlastsValue = ABOUT_EVERY_VALUE.contains(refusal);
      platform.sleep(pause, () -> isOpen() && (outlastsValue || wanted == content));
    }
  }

  // All copies are one request, so a late one doesn't bring the key back. The put continues after
  // close, because only its response names the lease to release.
  private Response putWithLease(Value value) throws Failure {
    var body = Map.of("holder", "put with a TTL", "ttlMs", ttl, "replace", true, "key", key,
        "valueBase64", value.bytes());
    Call put = new Call("POST", "acquire/", key).json(body).as(Request.random(Request.NO_BASE, ""));
    Hedge hedge = hedgeOf(put, () -> !value.prompt() && !wanted.prompt(), 0);
    try {
      return hedge.run(hedge.warning(trouble, this::patience), pace::putPauses);
    } finally {
      stopRenewingReport(); // only now, because the put may be slow
    }
  }

  /** The put waits for at most busyStay at a node that turns it away. */
  private Hedge hedgeOf(Call put, BooleanSupplier canWait, long busyStay) {
    ReportLease lease = reportLease;
    LongSupplier untilLate = () -> lease != null && isOpen() ? lease.untilLate() : 0;
    long busyUntil = platform.monotonic() + busyStay;
    var stay = new Stay(untilLate, () -> busyUntil - platform.monotonic(), canWait);
    Hedge.Sender once = (via, to) -> via.probeAndSend(put, to, Retries.Round.FIRST, Long.MAX_VALUE);
    return new Hedge(caller, pace, once, Registration::isRefusal, stay);
  }

  private void noteStored(Value value) {
    trouble.clear();
    stored = value;
    answered.offer(true);
  }

  /** Returns when a report needs a new lease, or after close. */
  private void keepUpdating(Response granted) {
    var lease = new ReportLease(caller, granted, trouble);
    reportLease = lease;
    lease.start(pace::wake);
    while (isOpen() && lease.isKept() && !Platform.isInterrupted()) {
      Value value = wanted;
      if (value == stored) {
        pace.pause(Platform.TICK);
      } else if (lease.untilLate() > 0 && update(lease, value)) {
        noteStored(value);
      } else {
        break;
      }
    }
    if (lease.isLost()) {
      grant = null;
    }
  }

  /** Reports whether it has stored a value. If not, a new lease must follow. */
  private boolean update(ReportLease lease, Value value) {
    long busyStay = value.prompt() ? Pace.REPORT_COPY_AFTER : Pace.REPORT_LATE_AFTER;
    Hedge hedge = hedgeOf(lease.updateOf(key, value.bytes()), () -> !value.prompt(), busyStay);
    LongSupplier ownTime = lease.timeToUpdate(() -> wanted.prompt() && !value.prompt());
    LongSupplier left = () -> Math.min(ownTime.getAsLong(), patience());
    LongSupplier watched = value.prompt() ? hedge.warning(trouble, left) : left;
    try {
      return hedge.run(watched, pace::putPauses) != null;
    } catch (Failure refused) {
      return false;
    }
  }

  private void stopRenewingReport() {
    if (reportLease != null) {
      reportLease.stop();
    }
    reportLease = null;
  }

  /** Returns when the key needs a new put, or after close. */
  private void keepRenewing(Response granted) {
    Hedge.Sender renew = (via, to) -> via.sendOnce(Call.renewal(granted.json()), to);
    try {
      for (Response r = granted; r != null; r = send(renew, this::timeToRenew)) {
        confirmed = r;
        pace.confirm(r.sent());
        trouble.clear();
        pace.awaitRenewal(this::isOpen);
      }
    } catch (Failure failure) {
      if ("not_holder".equals(failure.code())) {
        grant = null;
        confirmed = null;
      }
    }
  }

  // A registration asks until it hears that its lease has ended.
  private long timeToRenew() {
    return isOpen() ? pace.horizon() : 0;
  }

  private boolean isCurrent() {
    return stored == wanted;
  }

  private boolean sayFarewell(String reason, Object token) {
    Call delete = new Call("DELETE", "kv/", key).header("Fence-Token", token)
        .header("Change-Reason", reason).as(Request.random(Request.NO_BASE, ""));
    try {
      return sendLast(delete) != null;
    } catch (Failure failure) {
      return false; // the release follows in any case
    }
  }

  private void storeLast(byte[] value) {
    if (Arrays.equals(value, stored.bytes())) {
      return;
    }
    try {
      Response granted = putWithLease(new Value(value, true));
      if (granted != null && !granted.json().text("leaseId").isEmpty()) {
        grant = granted.json();
      }
    } catch (Failure failure) {
      // The key is removed in any case.
    }
  }

  private void release() {
    if (grant != null) {
      lastValue.get().map(Text::utf8).ifPresent(this::storeLast);
      String reason = farewell.get();
      // The delete needs the token below cluster level 3. From then on, the token may be stale.
      if (!reason.isEmpty() && !sayFarewell(reason, grant.fields().get("token"))) {
        sayFarewell(reason, null);
      }
      Call release = Call.release(grant);
      try {
        sendLast(release);
      } catch (Failure failure) {
        if (!"not_holder".equals(failure.code())) {
          Log.warn(Json.quote(key) + " stays listed until it expires", failure);
        }
      }
    }
  }

  private Response sendLast(Call call) throws Failure {
    return send((via, to) -> via.sendOnce(call, to), this::patience);
  }

  private Response send(Hedge.Sender sender, LongSupplier timeLeft) throws Failure {
    var hedge = new Hedge(caller, pace, sender, Registration::isRefusal);
    return hedge.run(hedge.warning(trouble, timeLeft), pace::shortPauses);
  }

  private void beginClose() {
    closed = true;
    pace.hurry(CLOSE_PATIENCE);
    pace.wake();
    closedSince();
  }

  private boolean awaitEnd() {
    while (patience() > 0 && !Cleanup.isCanceled()) {
      if (platform.poll(ended, patience()) != null) {
        return ended.add(true); // for the next caller
      }
    }
    return false;
  }

  private boolean isOpen() {
    return !closed && !tasks.isClosed();
  }

  private long patience() {
    return CLOSE_PATIENCE - (isOpen() ? 0 : closedSince());
  }

  private long closedSince() {
    closedAt.compareAndSet(null, platform.now());
    return platform.since(closedAt.get());
  }

  /** A report is prompt if a rollout must get it even if the consumer crashes next. */
  private record Value(byte[] bytes, boolean prompt) {}
}
