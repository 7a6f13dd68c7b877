package io.fencekv;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * Layered configuration that a daemon thread keeps current. It is one consumer, which rollouts wait
 * for and admit in stages. It keeps the last good value through outages and bad changes.
 *
 * <p>Any thread may use it. Checks and listeners never run at the same time. They may call get,
 * problem, stopping and close, but no other method.
 */
public final class LiveConfig<T> implements Supplier<T>, AutoCloseable {
  private static final String STOPPED = "a configuration gets no more changes";

  private final Platform platform;
  private final Tasks tasks;
  private final ConfigOptions options;
  private final Reporter reporter;
  private final ConfigSource source;
  private final ShortageRetries shortages;
  private final Supplier<T> value;
  private final Optional<String> cacheFlaw; // as it was before the start
  private final Termination termination = new Termination(this::close);
  private final Trouble trouble = new Trouble(STOPPED);
  private final ConfigReads<T> reads = new ConfigReads<>();
  private final AtomicBoolean hasThread = new AtomicBoolean();
  private volatile boolean closed;
  private volatile boolean ready; // changes under the lock
  private volatile Refusal refusal; // of the newest answer, or null

  private final ReentrantLock lock = new ReentrantLock(); // guards the rest
  private final ConfigValues values;
  private final ConfigCache cache;
  private final CheckRetries retries;
  private ConfigSource.Answer newest; // null until a node has answered
  private String storeOfValues; // those in use or in the cache; "" if unknown or there are none

  LiveConfig(Caller caller, Tasks tasks, ConfigOptions options, ConfigCheck<T> check) {
    this.platform = caller.platform();
    this.tasks = tasks;
    this.options = options;
    this.reporter = new Reporter(caller, tasks, options.layers(), options.name(), options.health());
    this.source = new ConfigSource(caller, options, reporter.key());
    this.shortages = new ShortageRetries(platform);
    this.cache = new ConfigCache(options, caller.routes().endpoints());
    this.cacheFlaw = cache.findFlaw();
    this.storeOfValues = cache.findStore();
    this.retries = new CheckRetries(platform, options.retryCheckFor());
    this.values = new ConfigValues(options.layers(), () -> !closed);
    this.value = values.addCheck(check);
  }

  /** Returns the newest good value, also after close. This sends no request, and never waits. */
  @Override
  public T get() {
    return value.get();
  }

  /**
   * Reads the store now, waits for the checks and listeners, and returns the value. That has all
   * earlier writes, except those that a rollout or a canary holds back. This also works before
   * {@link #ready}.
   *
   * @throws FencekvException if the store can't be read, its document is refused, or the time is
   *     over. {@link #get} still has the last good value
   */
  public T refresh(Duration timeout) {
    checkOutsideCallback();
    long millis = Math.min(TimeUnit.MILLISECONDS.convert(timeout), Integer.MAX_VALUE);
    Future<T> result = reads.requestRefresh();
    startThread();
    try {
      return platform.await(result, platform.running() + Math.max(millis, 0));
    } catch (ExecutionException e) {
      throw (FencekvException) e.getCause();
    } catch (IOException e) {
      throw new UnavailableException("the current configuration was not read and checked: "
          + trouble.current().or(source::problem).map(Throwable::getMessage)
              .orElse(e.getMessage()), e);
    }
  }

  /**
   * Adds another check to this consumer, and returns the supplier of its value. From now on, a
   * change must pass all checks, and then replaces all values at once.
   *
   * @throws DocumentException if the check refuses the current document. It is not added then
   */
  public <V> Supplier<V> addCheck(ConfigCheck<V> check) {
    Objects.requireNonNull(check, "check");
    lockOutsideCallback();
    try {
      return values.addCheck(check);
    } catch (DocumentException e) {
      if (!ready && newest != null && refusal == null) {
        reporter.send("refused", newest, ConfigValues.reasonOf(e));
      }
      throw e;
    } finally {
      lock.unlock();
    }
  }

  /**
   * Calls a listener with the value now, and from the daemon thread after each change. If it throws
   * there, the change is refused. The previous document is then checked again, and this listener
   * and those before it get that value. If one throws then too, even an undo is refused until the
   * listeners have accepted a value.
   */
  public void subscribe(Consumer<? super T> listener) {
    lockOutsideCallback();
    try {
      values.addListener(() -> listener.accept(get()));
    } finally {
      lock.unlock();
    }
  }

  /**
   * Says that your program has started, see {@link ConfigOptions#withManualReady}. Until then, the
   * first document stays in use and is not cached, rollouts wait, and close counts as a failure.
   */
  public void ready() {
    lockOutsideCallback();
    try {
      if (!ready && !closed) {
        ready = true;
        try {
          startThread(); // before the report says that all is well
        } catch (Error e) {
          ready = false;
          throw e;
        }
        if (options.hasManualReady()) { // frameworks drop what is logged early in their startup
          cacheFlaw.ifPresent(Log::warnAside);
          reporter.repeatWarning();
        }
        reporter.markStarted();
        recordResult();
      }
    } finally {
      lock.unlock();
    }
  }

  /** Returns why the value may be out of date. That is also logged. Alert if it lasts. */
  public Optional<FencekvException> problem() {
    return trouble.current().or(source::problem)
        .or(() -> Optional.ofNullable(refusal).map(Refusal::error));
  }

  /**
   * Says that a shutdown has begun. That ends the health checks, so that a drain is not taken for
   * sickness. The updates continue until close.
   */
  public void stopping() {
    reporter.stopChecks();
  }

  /**
   * Stops the updates, and waits up to 3 seconds to remove the report. Rollouts take that for an
   * orderly exit. It also happens when the client is closed, or a signal ends the JVM.
   */
  @Override
  public void close() {
    try {
      stopUpdates();
    } finally {
      reporter.close();
      termination.cancel();
      tasks.remove(this);
    }
  }

  LiveConfig<T> start() {
    cacheFlaw.ifPresent(Log::warn);
    termination.register();
    tasks.add(this, this::stopUpdates, this::close);
    boolean started = false;
    try {
      reporter.startChecker();
      do {
        source.read(Traffic.PROMPT).or(this::dueRetry).ifPresent(this::receive);
        if (values.isEmpty()) {
          startFromCacheOrPause();
        }
      } while (values.isEmpty());
      if (!options.hasManualReady()) {
        ready();
      }
      started = true;
      return this;
    } finally {
      if (!started) {
        close();
      }
    }
  }

  /** Throws why there is no value, unless the cache has one or a check will be retried. */
  private void startFromCacheOrPause() {
    FencekvException why = problem()
        .orElseThrow(() -> new UnavailableException("the start was interrupted", null));
    if ("invalid_request".equals(why.lastCode())) {
      throw why;
    }
    try {
      cache.read(why).filter(saved -> !isRefused(saved))
          .ifPresent(saved -> values.replace(saved, values.check(saved)));
    } catch (DocumentException e) {
      why.addSuppressed(e);
    }
    if (!values.isEmpty()) {
      Log.warn("the configuration comes from the cache " + options.cache()
          + ", because the cluster gave no usable values");
    } else if (newest != null && isEmptyReplacement(newest)) { // the cache has failed its check
      storeOfValues = "";
      receive(newest);
      if (values.isEmpty()) {
        startFromCacheOrPause();
      }
    } else if (closed || Platform.isInterrupted()) {
      throw why;
    } else if (retries.delaysRefusal()) {
      platform.sleep(Math.max(retries.untilDue(), 100), () -> !closed);
    } else {
      reportFirstFailure();
      if (newest != null && !newest.held().isEmpty()) { // new code may need a key that is held back
        source.read(Traffic.PROMPT).ifPresent(this::receive);
      }
      if (values.isEmpty()) {
        throw why;
      }
    }
  }

  private void startThread() {
    if (!hasThread.getAndSet(true)) {
      try {
        platform.start("config " + options.layers(),
            Loops.surviving(this::keepCurrent, this::noteShortage, this::end));
      } catch (Error e) {
        hasThread.set(false);
        throw e;
      }
    }
  }

  private void noteShortage(Throwable error) {
    shortages.noteShortage();
    source.noteShortage(error);
  }

  private void keepCurrent() {
    shortages.pause(() -> !closed);
    while (!closed && !tasks.isClosed()) {
      Thread.interrupted(); // only close ends this thread
      reads.beginRefresh().ifPresentOrElse(this::serveRefresh, () -> readAndCheck(this::poll));
    }
  }

  private void end(Throwable failure) {
    if (!closed && !tasks.isClosed()) {
      trouble.reportEnd(STOPPED, failure);
    }
  }

  private void serveRefresh(CompletableFuture<T> result) {
    readAndCheck(() -> source.read(Traffic.PROMPT));
    if (closed) {
      result.completeExceptionally(ConfigReads.closedError());
    } else {
      problem().ifPresentOrElse(result::completeExceptionally, () -> result.complete(get()));
    }
  }

  private void readAndCheck(Supplier<Optional<ConfigSource.Answer>> read) {
    reads.run(read).or(this::dueRetry).filter(answer -> !closed).ifPresent(this::receive);
  }

  private Optional<ConfigSource.Answer> poll() {
    platform.sleep(Long.MAX_VALUE, () -> !ready); // a refresh may have started this thread
    return Platform.isInterrupted() ? Optional.empty() : source.await(retries.untilDue());
  }

  /** Returns the newest answer if its check is due again, and the store has just confirmed it. */
  private Optional<ConfigSource.Answer> dueRetry() {
    boolean due = !closed && source.problem().isEmpty() && retries.untilDue() == 0;
    return due ? Optional.of(newest) : Optional.empty();
  }

  private void receive(ConfigSource.Answer answer) {
    lock.lock();
    try {
      final boolean isOnlyHeldBack = isOnlyHeldBack(answer);
      retries.cancel();
      if (newest != null && !newest.position().storeId().equals(answer.position().storeId())) {
        retries.takeFirst(); // its revision means nothing in another store
      }
      newest = answer;
      if (answer.verdict() != null) {
        refuse(new Refusal(null, answer.verdict(), answer.verdict().fact("detail").orElse("")));
      } else if (isEmptyReplacement(answer)) {
        var empty = new DocumentException(String.join(",", options.layers()), "is empty in a new "
            + "cluster, so the old values stay. Store a key, or restart without the cache", null);
        refuse(new Refusal(null, empty, ConfigValues.reasonOf(empty)));
      } else if (values.areOf(answer.document())) {
        refusal = null;
      } else if (!isOnlyHeldBack) {
        tryNewest();
      }
      if (refusal == null) {
        storeOfValues = answer.document().isEmpty() ? "" : answer.position().storeId();
      }
      recordResult();
      source.confirm(answer);
    } finally {
      lock.unlock();
    }
  }

  /** A write that is held back may be the undo, which must not bring refused values once more. */
  private boolean isOnlyHeldBack(ConfigSource.Answer answer) {
    if (answer.document() == null || !isRefused(answer.document()) || retries.isScheduled()) {
      return false;
    }
    long heard = newest.position().revision();
    return answer.held().stream().anyMatch(write -> Long.parseLong(write.toString()) > heard);
  }

  /** Optional layers are empty in a cluster that has yet to be filled. Nobody has deleted them. */
  private boolean isEmptyReplacement(ConfigSource.Answer answer) {
    return answer.document() != null && answer.document().isEmpty() && !storeOfValues.isEmpty()
        && !storeOfValues.equals(answer.position().storeId());
  }

  private void tryNewest() {
    boolean isNew = !isRefused(newest.document());
    if (isNew && !newest.skipTrying()) { // a rollout must not miss the refusal
      reporter.send("trying", newest, "");
    }
    List<Object> results = null;
    try {
      results = values.check(newest.document());
      values.replace(newest.document(), results);
      refusal = null;
      shortages.reset();
    } catch (DocumentException e) {
      refuseNewest(e);
      if (results == null) {
        retries.schedule(new CheckRetries.Failed(newest, refusal.reason()), isNew);
      }
    } catch (Error e) {
      shortages.rethrowUnlessLasting(newest.document(), e);
      refuseNewest(values.refusalFor(e));
    }
  }

  private void refuseNewest(DocumentException why) {
    values.restoreListeners(newest.document());
    refuse(new Refusal(newest.document(), why, ConfigValues.reasonOf(why)));
  }

  private void refuse(Refusal next) {
    if (refusal == null || !Objects.equals(next.document(), refusal.document())
        || !next.reason().equals(refusal.reason())) {
      Throwable why = Objects.requireNonNullElse(next.error().getCause(), next.error());
      long revision = newest.position().revision();
      Log.warnAside("the configuration of revision " + revision + " is refused", why);
    }
    refusal = next;
  }

  private void recordResult() {
    if (newest == null || closed) {
      return;
    }
    if (retries.delaysRefusal()) {
      reporter.send("trying", newest, "");
    } else if (refusal != null) {
      reportFirstFailure();
      reporter.send("refused", newest, refusal.reason());
    } else if (ready) {
      retries.takeFirst();
      if (!newest.canary()) { // a process that starts from the cache has not been admitted
        cache.write(newest.document(), newest.position().storeId());
      }
      reporter.send("healthy", newest, "");
    }
  }

  /** Keeps rollouts from blaming a change that has arrived during the retries. */
  private void reportFirstFailure() {
    retries.takeFirst()
        .ifPresent(first -> reporter.send("refused", first.answer(), first.reason()));
  }

  private boolean isRefused(ConfigDocument document) {
    return refusal != null && document.equals(refusal.document());
  }

  private void stopUpdates() {
    closed = true;
    reads.close();
  }

  private void lockOutsideCallback() {
    checkOutsideCallback();
    lock.lock();
  }

  private void checkOutsideCallback() {
    if (lock.isHeldByCurrentThread()) {
      throw new IllegalStateException(
          "a check or a listener may only call get, problem, stopping and close");
    }
  }

  /** The document is null if the node has refused to make one. The reason is for the report. */
  private record Refusal(ConfigDocument document, FencekvException error, String reason) {}
}
