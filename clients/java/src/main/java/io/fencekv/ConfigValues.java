package io.fencekv;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/**
 * Runs a program's checks and listeners, and keeps the values of the last document that all of them
 * have accepted. Any thread may read those. The caller's lock guards the rest.
 */
final class ConfigValues {
  private final String layers;
  private final BooleanSupplier isOpen;
  private final List<ConfigCheck<?>> checks = new ArrayList<>();
  private final List<Runnable> listeners = new ArrayList<>();
  private ConfigDocument document; // null before the first
  private boolean torn; // an error has cut a change short, so the listeners may disagree
  private volatile List<Object> values = List.of(); // one for each check

  ConfigValues(List<String> layers, BooleanSupplier isOpen) {
    this.layers = String.join(",", layers);
    this.isOpen = isOpen;
  }

  boolean isEmpty() {
    return document == null;
  }

  boolean areOf(ConfigDocument other) {
    return !torn && other.equals(document);
  }

  /** Adds a check, unless it refuses the current document. */
  @SuppressWarnings("unchecked") // the value at the index comes from this check
  <T> Supplier<T> addCheck(ConfigCheck<T> check) {
    var more = new ArrayList<>(values);
    more.add(isEmpty() ? null : run(() -> check.apply(document)));
    int index = checks.size();
    checks.add(check);
    values = more;
    return () -> (T) values.get(index);
  }

  void addListener(Runnable listener) {
    listener.run();
    listeners.add(listener);
  }

  /** Returns the results of all checks, or throws a DocumentException. */
  List<Object> check(ConfigDocument next) {
    var results = new ArrayList<>();
    for (ConfigCheck<?> check : checks) {
      results.add(isOpen.getAsBoolean() ? run(() -> check.apply(next)) : null);
    }
    return results;
  }

  /** Replaces all values at once, or throws a DocumentException and keeps them. */
  void replace(ConfigDocument next, List<Object> results) {
    if (!isOpen.getAsBoolean()) {
      return;
    }
    List<Object> previous = values;
    var notified = new ArrayList<Runnable>();
    boolean wasTorn = torn;
    torn = true;
    values = results;
    try {
      for (Runnable listener : listeners) {
        callListener(listener);
        notified.add(listener);
      }
    } catch (DocumentException e) {
      values = previous;
      notified.forEach(listener -> Log.notifyListener(this::callListener, listener));
      torn = wasTorn;
      throw e;
    } catch (Error e) {
      values = previous;
      throw e;
    }
    document = next;
    torn = false;
  }

  /** Gives the listeners the values in use again, if an error has cut a change short. */
  void restoreListeners() {
    if (!torn) {
      return;
    }
    boolean restored = true;
    for (Runnable listener : listeners) {
      try {
        Log.notifyListener(this::callListener, listener);
      } catch (Error e) { // it must not hold up the report of the refusal
        restored = false;
        Log.listenerFailed(e);
      }
    }
    torn = !restored;
  }

  DocumentException refusalFor(Throwable thrown) {
    return new DocumentException(layers, "has a document that the program refuses", thrown);
  }

  /** Explains a refusal to others. The message of the program's exception may quote a secret. */
  static String reasonOf(DocumentException refusal) {
    return refusal.getCause() == null ? String.format("%.800s", refusal.withoutEntryNames())
        : "the program threw " + refusal.getCause().getClass().getName() + "; see its log";
  }

  private void callListener(Runnable listener) {
    if (isOpen.getAsBoolean()) {
      run(Executors.callable(listener));
    }
  }

  private Object run(Callable<?> code) {
    try {
      return code.call();
    } catch (DocumentException e) {
      throw e;
    } catch (Exception | AssertionError | LinkageError | StackOverflowError e) {
      throw refusalFor(e);
    }
  }
}
