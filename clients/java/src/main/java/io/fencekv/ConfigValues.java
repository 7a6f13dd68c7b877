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
  private int astray; // this many of the first listeners may have other values than those in use
  private volatile List<Object> values = List.of(); // one for each check

  ConfigValues(List<String> layers, BooleanSupplier isOpen) {
    this.layers = String.join(",", layers);
    this.isOpen = isOpen;
  }

  boolean isEmpty() {
    return document == null;
  }

  boolean areOf(ConfigDocument other) {
    return astray == 0 && other.equals(document);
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

  /**
   * Replaces all values at once. If a listener fails, this throws and keeps them, and the listeners
   * need {@link #restoreListeners} or another replace.
   */
  void replace(ConfigDocument next, List<Object> results) {
    if (!isOpen.getAsBoolean()) {
      return;
    }
    List<Object> previous = values;
    values = results;
    try {
      for (int i = 0; i < listeners.size(); i++) {
        astray = Math.max(astray, i + 1); // one that fails may have done half of its work
        callListener(listeners.get(i));
      }
    } catch (DocumentException | Error e) {
      values = previous;
      throw e;
    }
    document = next;
    astray = 0;
  }

  /**
   * Gives the values in use to the listeners that have seen others. If one fails at that, no
   * document is accepted without another call of the listeners.
   */
  void restoreListeners(ConfigDocument refused) {
    if (refused.equals(document)) { // a listener has just failed with these very values
      return;
    }
    if (astray > 0) {
      renewValues();
    }
    boolean restored = true;
    for (int i = 0; i < astray; i++) {
      try {
        callListener(listeners.get(i));
      } catch (DocumentException | Error e) { // it must not hold up the report of the refusal
        restored = false;
        Log.listenerFailed(e);
      }
    }
    if (restored) {
      astray = 0;
    }
  }

  DocumentException refusalFor(Throwable thrown) {
    return new DocumentException(layers, "has a document that the program refuses", thrown);
  }

  /** Explains a refusal to others. The message of the program's exception may quote a secret. */
  static String reasonOf(DocumentException refusal) {
    return refusal.getCause() == null ? String.format("%.800s", refusal.withoutEntryNames())
        : "the program threw " + refusal.getCause().getClass().getName() + "; see its log";
  }

  /** The program may have changed its values, for example to clear a password. */
  private void renewValues() {
    try {
      List<Object> fresh = check(document);
      if (isOpen.getAsBoolean()) {
        values = fresh;
      }
    } catch (DocumentException | Error e) {
      // A check can fail for a while, and the listeners must go back even then.
    }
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
