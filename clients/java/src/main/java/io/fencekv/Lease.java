package io.fencekv;

import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import java.util.Objects;
import java.util.OptionalInt;
import java.util.concurrent.Callable;
import java.util.function.Consumer;
import javax.sql.DataSource;

/**
 * A lock that you hold. A daemon thread renews it until you close it, and its writes carry its
 * fencing token. Threads may share it.
 *
 * <p>Nothing stops your code when the lease is lost. Call {@link #check} between steps, or use
 * {@link #onLost}. The store refuses late writes either way.
 *
 * <p>For a {@link LeaseAwareDataSource}, the thread that took the lock works under the lease until
 * it calls {@link #close} or {@link #detach} itself.
 */
public final class Lease extends KeyWriter implements AutoCloseable {
  private final Caller caller;
  private final String requested;
  private final Response grant;
  private final Term term;
  private final Fences fences = new Fences(this);

  // Guarded by cleanups.
  private final Deque<AutoCloseable> cleanups = new ArrayDeque<>();
  private boolean closed;

  Lease(Caller caller, String requested, Response grant, Term term) {
    super(List.of(grant.json().number("token")));
    this.caller = caller;
    this.requested = requested;
    this.grant = grant;
    this.term = term;
    ThreadLeases.add(this);
  }

  /** Returns the key or prefix that the lock covers. With slots, that is the slot's prefix. */
  public String resource() {
    return grant.json().text("resource");
  }

  /** Returns the fencing token, for writes to other stores. */
  public long token() {
    return grant.json().number("token");
  }

  /** Returns the number of the slot, from 0, if the lock was taken with slots. */
  public OptionalInt slot() {
    String slot = resource().substring(requested.length()).replace("/", "");
    return slot.isEmpty() ? OptionalInt.empty() : OptionalInt.of(Integer.parseInt(slot));
  }

  /**
   * Reports whether the work may continue. This sends no request, and is right even just after a
   * pause of the JVM. Once it is false, it stays false.
   */
  public boolean isHeld() {
    return term.timeLeft() > 0;
  }

  /** Throws a {@link LeaseLostException} unless the lease is held. */
  public void check() {
    term.check();
  }

  /** Returns how long the work may continue if no further renewal succeeds. */
  public Duration remaining() {
    return Duration.ofMillis(term.timeLeft());
  }

  /**
   * Calls a listener once, in a thread of its own, when the lease is or was lost before its
   * release. If no thread can start, listeners share the lease's thread, or run in this one for a
   * past loss. If one throws an OutOfMemoryError, it is called again.
   */
  public void onLost(Consumer<? super LeaseLostException> listener) {
    term.onLost(Objects.requireNonNull(listener, "listener"));
  }

  /**
   * Makes the protected tables of a PostgreSQL, MySQL or MariaDB database accept only this lease,
   * and returns a data source whose connections carry its token. Closing the lease aborts those
   * that are still open, and retires the token.
   *
   * <p>Further calls with the same data source return the same result. Pass the pool itself,
   * because this commits on one of its connections. A proxy that joins your transaction gets the
   * SQLSTATE 25001, if it is Spring's or the transaction has writes.
   *
   * <p>The result is another data source, so it doesn't take part in transactions on the pool. For
   * beans that got theirs at the start, use a {@link LeaseAwareDataSource}.
   *
   * @throws SQLException if the work must not start. The SQLSTATE FK409 means a newer holder,
   *     and FK412 that the database would accept late writes from this data source
   * @throws FencekvException if the lease is lost, or the store can't record the enforcement point
   */
  public DataSource fence(DataSource dataSource) throws SQLException {
    return fences.fence(dataSource, null);
  }

  /**
   * Is like {@link #fence(DataSource)}, for MySQL and MariaDB with a pool that is not HikariCP and
   * can't change its account. PostgreSQL doesn't use the factory.
   */
  public DataSource fence(DataSource dataSource, DataSourceFactory factory) throws SQLException {
    return fences.fence(dataSource, Objects.requireNonNull(factory, "factory"));
  }

  /** Returns a task that works under this lease, in whichever thread runs it. */
  public Runnable wrap(Runnable task) {
    return ThreadLeases.wrap(List.of(this), Objects.requireNonNull(task, "task"));
  }

  /** Is like {@link #wrap(Runnable)}, for a task with a result. */
  public <T> Callable<T> wrap(Callable<T> task) {
    Objects.requireNonNull(task, "task");
    return () -> {
      Runnable leave = ThreadLeases.enter(List.of(this));
      try {
        return task.call();
      } finally {
        leave.run();
      }
    };
  }

  /**
   * Returns a task that works under all leases that the current thread has now, if any. With
   * Spring, {@code executor.setTaskDecorator(Lease::wrapCurrent)} applies it to each task.
   */
  public static Runnable wrapCurrent(Runnable task) {
    return ThreadLeases.wrap(ThreadLeases.current(), Objects.requireNonNull(task, "task"));
  }

  /**
   * Returns the leases that the current thread works under, the innermost first. They may have
   * ended.
   */
  public static List<Lease> current() {
    return ThreadLeases.current();
  }

  /**
   * Ends the current thread's work under this lease, which stays held. Call it if another thread
   * will close the lease.
   */
  public void detach() {
    ThreadLeases.remove(this);
  }

  /**
   * Releases the lock, even if the thread is interrupted before or meanwhile. If no node responds,
   * this only logs a warning, and the lock is free after its TTL. Further calls do nothing.
   *
   * @throws LeaseLostException if the lease was lost before
   */
  @Override
  public void close() {
    boolean first;
    synchronized (cleanups) {
      first = !closed;
      closed = true;
    }
    if (!first) {
      detach();
      return;
    }
    boolean held;
    try {
      detach();
      held = isHeld();
      cleanups.forEach(this::cleanUp);
    } finally {
      term.release(); // even with a full heap, or the lock would be renewed forever
    }
    try {
      Cleanup.run(() -> caller.run(Call.release(grant.json())));
    } catch (FencekvException e) {
      if (!Term.ENDS_LEASE.contains(e.lastCode()) || e.outcome() == Outcome.UNKNOWN) {
        Log.warn(this + " may stay locked until it expires", e); // the work itself is done
      } else if (held) {
        throw new LeaseLostException(resource(), token(), "its release got " + e.lastCode());
      }
    }
    if (!held) {
      throw term.loss();
    }
  }

  @Override
  public String toString() {
    return "Lease[" + Json.quote(resource()) + " with token " + token() + "]";
  }

  @Override
  Caller caller() {
    return caller;
  }

  Fences fences() {
    return fences;
  }

  String storeId() {
    return grant.head().storeId();
  }

  /** Records that another store now enforces the token. */
  void reportEnforced(String point) {
    writeFenced(new Call("PUT", "points/", resource()).segment(point));
  }

  /**
   * Adds a step that close runs before the release, the newest first. Its failure is only logged.
   * If the lease is already closed, this runs the step and throws a LeaseLostException.
   */
  void beforeRelease(AutoCloseable cleanup) {
    synchronized (cleanups) {
      if (!closed) {
        cleanups.push(cleanup);
        return;
      }
    }
    cleanUp(cleanup);
    throw term.loss();
  }

  private void cleanUp(AutoCloseable cleanup) {
    Cleanup.run(() -> {
      try {
        cleanup.close();
      } catch (Exception | Error e) {
        Log.warn("a step before the release of " + this + " has failed", e);
      }
      return null;
    });
  }
}
