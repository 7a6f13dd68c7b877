package io.fencekv;

import java.util.List;
import java.util.Optional;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * Is like {@link Live}, but tells rollouts whether your program works with its keys, and gets a
 * change only when its stage has begun.
 */
public final class LiveConsumer<T> implements Supplier<T>, AutoCloseable {
  private static final String STOPPED = "a consumer gets no more changes";

  private final Platform platform;
  private final Tasks tasks;
  private final String prefix;
  private final Function<? super Tree, ? extends T> use;
  private final Reporter reporter;
  private final Admission admission;
  private final Live<Tree> stored;
  private final ShortageRetries shortages;
  private final Trouble trouble = new Trouble(STOPPED);
  private final BlockingQueue<Boolean> changed = new ArrayBlockingQueue<>(1);
  private final Termination termination = new Termination(this::close);
  private volatile T value;
  private volatile DocumentException refusal; // of the newest view, or null
  private volatile boolean closed;
  private Tree shown; // only the thread that makes the steps uses it

  LiveConsumer(Fencekv kv, Tasks tasks, String prefix, String name, Function<? super Tree, T> use,
      HealthOptions health) {
    this.platform = kv.caller().platform();
    this.tasks = tasks;
    this.prefix = prefix;
    this.use = use;
    this.shortages = new ShortageRetries(platform);
    this.reporter = new Reporter(kv.caller(), tasks, List.of(prefix), name, health);
    this.admission = new Admission(kv.caller(), prefix, reporter.key());
    this.stored = kv.follow(prefix);
  }

  /** Returns the result for the newest keys that were accepted. This sends no request. */
  @Override
  public T get() {
    return value;
  }

  /** Returns why the value may be out of date. That is also logged. Alert if it lasts. */
  public Optional<FencekvException> problem() {
    return trouble.current().or(stored::problem).or(admission::problem)
        .or(() -> Optional.ofNullable(refusal));
  }

  /**
   * Says that a shutdown has begun. That ends the health checks, so that a drain is not taken for
   * sickness. The updates continue until close.
   */
  public void stopping() {
    reporter.stopChecks();
  }

  /**
   * Stops the updates, and waits up to 3 seconds to remove the report. If the newest keys were
   * accepted, rollouts take that for an orderly exit. A signal that ends the JVM is always one.
   */
  @Override
  public void close() {
    closed = true;
    try {
      stored.close();
    } finally {
      reporter.close();
      termination.cancel();
    }
  }

  LiveConsumer<T> start() {
    stored.subscribe(tree -> changed.offer(true));
    termination.register();
    boolean started = false;
    try {
      reporter.startChecker();
      while (shown == null || refusal != null) {
        if (!step()) {
          throw new UnavailableException("the wait for usable keys was interrupted", refusal);
        }
      }
      platform.start("consumer " + prefix,
          Loops.surviving(this::keepCurrent, this::noteShortage, this::endThread));
      started = true;
      return this;
    } finally {
      if (!started) {
        end();
      }
    }
  }

  private void keepCurrent() {
    shortages.pause(() -> !closed);
    while (step()) {
      trouble.clear();
    }
  }

  private void noteShortage(Throwable error) {
    admission.forget(); // its view may have been lost
    shortages.noteShortage();
    trouble.noteShortage(error);
  }

  private void endThread(Throwable failure) {
    if (!closed && !tasks.isClosed()) {
      trouble.reportEnd(STOPPED, failure);
    }
    end();
  }

  /** Deals with the news of one tick, and reports whether to continue. */
  private boolean step() {
    platform.poll(changed, Platform.TICK);
    if (closed || tasks.isClosed() || Platform.isInterrupted()) {
      return false;
    }
    admission.viewOf(stored.get()).ifPresent(this::show);
    return true;
  }

  private void show(Admission.View view) {
    if (shown == null || !shown.hasSameKeys(view.tree())) {
      reporter.send("trying", view, "");
      if (closed) {
        return;
      }
      tryKeys(view.tree());
      shown = view.tree();
    }
    if (refusal == null) {
      reporter.send("healthy", view, "");
    } else { // the exception's message may quote a secret
      String type = refusal.getCause().getClass().getName();
      reporter.send("refused", view, "the program threw " + type + "; see its log");
    }
  }

  private void tryKeys(Tree tree) {
    try {
      value = use.apply(tree);
      refusal = null;
    } catch (RuntimeException e) {
      refuse(tree, e);
    } catch (Error e) {
      shortages.rethrowUnlessLasting(
          tree.entries().values().stream().map(Entry::revision).toList(), e);
      refuse(tree, e);
    }
    shortages.reset();
  }

  private void refuse(Tree tree, Throwable why) {
    refusal = new DocumentException(prefix, "has keys that the program refuses", why);
    Log.warnAside("the keys of revision " + tree.position().revision() + " are refused", why);
  }

  private void end() {
    admission.cancel();
    close();
  }
}
