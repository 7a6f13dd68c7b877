package io.fencekv;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * A value that a daemon thread keeps current until you close it. It continues through outages,
 * refusals, restores and a new cluster, and keeps the last good value meanwhile.
 */
public final class Live<T> implements Supplier<T>, AutoCloseable {
  private final Fencekv kv;
  private final Nodes nodes;
  private final String prefix;
  private final LiveSource<T> source;
  private final Trouble trouble;
  private final List<Consumer<? super T>> listeners = new CopyOnWriteArrayList<>();
  private final ReentrantLock notifying = new ReentrantLock(); // keeps a listener's values in order
  private volatile T value;
  private volatile Watch watch;
  private volatile boolean closed;

  // Only the thread uses these.
  private final ShortageRetries shortages;
  private Deque<Consumer<? super T>> behind = new ArrayDeque<>(); // lack the value
  private boolean broken;

  Live(Fencekv kv, String prefix, LiveSource<T> source) {
    this.kv = kv.as(Traffic.PATIENT);
    this.nodes = this.kv.caller().nodes();
    this.prefix = prefix;
    this.source = source;
    this.shortages = new ShortageRetries(nodes.platform());
    this.trouble = new Trouble("the last good value of " + Json.quote(prefix) + " stays in use");
    Fencekv starting = kv.as(Traffic.PROMPT);
    Position position = source.reset(starting);
    this.value = source.value(starting);
    this.watch = this.kv.watch(prefix, position);
  }

  /** Returns the newest good value. This sends no request. */
  @Override
  public T get() {
    return value;
  }

  /** Calls a listener with the value now, and from the daemon thread after each change. */
  public void subscribe(Consumer<? super T> listener) {
    notifying.lock();
    try {
      listener.accept(value);
      listeners.add(listener);
    } finally {
      notifying.unlock();
    }
  }

  /** Returns why the value may be out of date. That is also logged. Alert if it lasts. */
  public Optional<FencekvException> problem() {
    return trouble.current().or(watch::problem);
  }

  /** Stops the updates. This doesn't wait for a listener that is running. */
  @Override
  public void close() {
    closed = true;
    watch.close();
  }

  Live<T> start(Tasks tasks) {
    BooleanSupplier isOpen = () -> !closed && !tasks.isClosed();
    try {
      nodes.platform().start("follow " + prefix, Loops.surviving(
          () -> follow(isOpen), this::noteShortage, failure -> end(isOpen, failure)));
    } catch (Error e) {
      close();
      throw e;
    }
    return this;
  }

  private void follow(BooleanSupplier isOpen) {
    try {
      keepCurrent(isOpen);
    } catch (IllegalStateException e) { // the client may close just before a call
      if (isOpen.getAsBoolean()) {
        throw e;
      }
    }
  }

  private void noteShortage(Throwable error) {
    broken = true; // an event may have been lost
    shortages.noteShortage();
    trouble.noteShortage(error);
  }

  private void end(BooleanSupplier isOpen, Throwable failure) {
    watch.close();
    if (isOpen.getAsBoolean()) {
      trouble.reportEnd("the follower of " + Json.quote(prefix) + " gets no more changes", failure);
    }
  }

  private void keepCurrent(BooleanSupplier isOpen) {
    shortages.pause(isOpen);
    var pauses = new Backoff(100, 5000);
    while (isOpen.getAsBoolean() && !Platform.isInterrupted()) {
      try {
        if (broken) {
          watch.close();
          watch = kv.watch(prefix, source.reset(kv));
          refresh();
          broken = false;
        } else if (watch.iterator().hasNext() && source.apply(watch.iterator().next())) {
          refresh();
          pauses.reset();
        }
      } catch (FencekvException e) {
        broken = true;
        watch.close();
        trouble.report(e);
        nodes.pause(pauses.next(), isOpen);
      }
    }
  }

  private void refresh() {
    T next;
    try {
      next = source.value(kv);
    } catch (FencekvException e) {
      if (!(e instanceof DocumentException) && !"key_not_found".equals(e.lastCode())) {
        throw e;
      }
      trouble.report(e); // only another change can mend this
      return;
    }
    if (behind.isEmpty()) { // otherwise the problem lasts until those listeners have a value
      trouble.clear();
    }
    notifying.lock();
    try {
      if (!closed && !next.equals(value)) {
        behind = new ArrayDeque<>(listeners);
        value = next;
      }
      notifyListeners();
    } finally {
      notifying.unlock();
    }
  }

  /** Gives one try to each listener that lacks the value. */
  private void notifyListeners() {
    Error shortage = null;
    for (int left = behind.size(); left > 0; left--) {
      Consumer<? super T> listener = behind.remove();
      try {
        Log.notifyListener(listener, value);
      } catch (Error e) {
        behind.add(listener);
        if (!Loops.isShortage(e)) {
          throw e;
        }
        shortage = e;
      }
    }
    if (shortage != null) {
      trouble.noteShortage(shortage);
      shortages.rethrowUnlessLasting(prefix, shortage); // each read may give an unequal tree
      trouble.report(new DocumentException(
          prefix, "has a value for which a listener keeps running out of memory", shortage));
    } else {
      trouble.clear();
    }
    shortages.reset();
  }
}
