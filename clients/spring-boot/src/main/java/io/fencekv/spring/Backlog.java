package io.fencekv.spring;

import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadPoolExecutor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.scheduling.concurrent.ConcurrentTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/**
 * Finds out whether an executor still has a task that hasn't started. Where an executor doesn't
 * show that, the answer is yes, so that the task doesn't lose its writes.
 */
final class Backlog {
  private Backlog() {}

  /** Looks for the result of the executor's decorator. Submitted is what the decorator got. */
  static boolean hasDecorated(Object executor, Runnable decorated, Runnable submitted) {
    if (isCancelled(submitted)) {
      return false;
    }
    if (executor instanceof ThreadPoolTaskExecutor pool) {
      return pool.getThreadPoolExecutor().getQueue().contains(decorated);
    }
    // This one has no queue. It starts each task, unless it is closed or has a limit.
    var unpooled = (SimpleAsyncTaskExecutor) executor;
    return unpooled.isActive() && !unpooled.isThrottleActive();
  }

  /** Looks for the argument of a call to the executor, which has returned a future or null. */
  static boolean hasSubmitted(Object executor, Object task, Object future) {
    if (isCancelled(future)) {
      return false;
    }
    if (executor.getClass() == ThreadPoolExecutor.class) { // a subclass may wrap its tasks
      BlockingQueue<Runnable> queue = ((ThreadPoolExecutor) executor).getQueue();
      return queue.contains(future != null ? future : task);
    }
    return mayHaveTasks(executor);
  }

  private static boolean mayHaveTasks(Object executor) {
    if (executor instanceof ThreadPoolTaskScheduler scheduler) {
      return mayHaveTasks(scheduler.getScheduledExecutor());
    }
    if (executor instanceof ConcurrentTaskExecutor adapter) {
      return mayHaveTasks(adapter.getConcurrentExecutor());
    }
    if (executor instanceof ThreadPoolExecutor pool) {
      return !pool.getQueue().isEmpty() || pool.getActiveCount() > 0;
    }
    if (executor instanceof ExecutorService service) {
      return !service.isTerminated();
    }
    return true;
  }

  private static boolean isCancelled(Object task) {
    return task instanceof Future<?> future && future.isCancelled();
  }
}
