package io.fencekv;

import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;

/**
 * Runs the reads of a {@link LiveConfig}'s thread, so that other threads can interrupt a request,
 * but never the program's own code. Close ends any read, and a refresh ends a poll.
 */
final class ConfigReads<T> {
  private final ReentrantLock lock = new ReentrantLock(); // a cancel may block
  // Guarded by lock.
  private CompletableFuture<T> nextRefresh; // shared by all who wait for it to begin, or null
  private boolean refreshing;
  private Future<?> running = CompletableFuture.completedFuture(null);
  private boolean closed;

  /** Returns the result of a refresh that has yet to begin. */
  Future<T> requestRefresh() {
    lock.lock();
    try {
      if (nextRefresh == null) {
        nextRefresh = new CompletableFuture<>();
      }
      if (!refreshing) {
        running.cancel(true);
      }
      return nextRefresh;
    } finally {
      lock.unlock();
    }
  }

  /** Returns the refresh that the next read must serve. Without one, that read is a poll. */
  Optional<CompletableFuture<T>> beginRefresh() {
    lock.lock();
    try {
      if (closed) {
        return Optional.empty();
      }
      var requested = Optional.ofNullable(nextRefresh);
      nextRefresh = null;
      refreshing = requested.isPresent();
      return requested;
    } finally {
      lock.unlock();
    }
  }

  /** Also returns an answer that came despite an interrupt, which saves a read. */
  Optional<ConfigSource.Answer> run(Supplier<Optional<ConfigSource.Answer>> read) {
    var answer = new AtomicReference<ConfigSource.Answer>();
    var task = new FutureTask<>(() -> read.get().ifPresent(answer::set), null);
    lock.lock();
    try {
      boolean delaysRefresh = nextRefresh != null && !refreshing;
      if (closed || delaysRefresh) {
        return Optional.empty();
      }
      running = task;
    } finally {
      lock.unlock();
    }
    task.run();
    try {
      task.get();
    } catch (CancellationException | InterruptedException e) {
      Thread.interrupted(); // the program's checks run next
    } catch (ExecutionException e) {
      throw new IllegalStateException(e.getCause());
    }
    return Optional.ofNullable(answer.get());
  }

  /** Also fails all refreshes that have yet to begin. */
  void close() {
    lock.lock();
    try {
      closed = true;
      requestRefresh();
      nextRefresh.completeExceptionally(closedError());
      running.cancel(true);
    } finally {
      lock.unlock();
    }
  }

  static FencekvException closedError() {
    return new UnavailableException("the consumer is closed", null);
  }
}
