package io.fencekv.internal;

import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/**
 * Keeps a log that blocks from holding up renewals and reports. It is public only for the Spring
 * Boot starter, and no part of the API.
 *
 * <p>While the log works, each caller waits for its message, so nothing is lost at an exit. Once a
 * message has taken a second, later ones queue up until the log has caught up.
 */
public final class LogQueue {
  private static final long MAX_WAIT_NANOS = TimeUnit.SECONDS.toNanos(1);
  private static final int MAX_QUEUED = 1000;

  // Its monitor also guards the fields below, and those of each Writer.
  private static final Queue<Runnable> QUEUED = new ArrayDeque<>();
  private static int lateWriters; // nobody waits for them. The last one empties the queue
  private static long dropped;

  private LogQueue() {}

  /** Runs a call of a logger in another thread, and waits for at most a second. Throws nothing. */
  public static void write(Runnable message) {
    Writer writer;
    try {
      if (enqueue(message)) {
        return;
      }
      writer = new Writer(message);
      // The log shows the same name as if the caller had written.
      var thread = new Thread(writer, Thread.currentThread().getName());
      thread.setDaemon(true);
      thread.start();
    } catch (OutOfMemoryError e) { // the message may explain the shortage
      runQuietly(message);
      return;
    }
    writer.await();
  }

  /** Returns false if the log is not behind. */
  private static boolean enqueue(Runnable message) {
    synchronized (QUEUED) {
      if (lateWriters == 0) {
        return false;
      }
      if (QUEUED.size() < MAX_QUEUED) {
        QUEUED.add(message);
      } else {
        dropped++;
      }
      return true;
    }
  }

  /** Writes one more message for a late writer. Returns false if that must end instead. */
  private static boolean writeNext() {
    Runnable message;
    long count = 0;
    synchronized (QUEUED) {
      if (lateWriters > 1 || (QUEUED.isEmpty() && dropped == 0)) {
        lateWriters--;
        return false;
      }
      message = QUEUED.poll();
      if (message == null) {
        count = dropped;
        dropped = 0;
      }
    }
    if (message == null) {
      warnOfDropped(count);
    } else {
      runQuietly(message);
    }
    return true;
  }

  private static void warnOfDropped(long count) {
    try {
      System.getLogger("io.fencekv").log(System.Logger.Level.WARNING,
          count + " messages were dropped, because the log was blocked");
    } catch (RuntimeException | Error e) {
      // The queue must work again all the same.
    }
  }

  private static void runQuietly(Runnable message) {
    try {
      message.run();
    } catch (RuntimeException | Error e) {
      // Logging is the program's code. Its failure must not end the work that had something to say.
    }
  }

  /** Writes one message while its caller waits. */
  private static final class Writer implements Runnable {
    private final Thread caller = Thread.currentThread();
    private final Runnable message;
    private volatile boolean over;
    private boolean late;

    Writer(Runnable message) {
      this.message = message;
    }

    @Override
    public void run() {
      runQuietly(message);
      boolean hasWork;
      synchronized (QUEUED) {
        over = true;
        hasWork = late;
      }
      if (!hasWork) {
        LockSupport.unpark(caller);
      }
      while (hasWork) {
        hasWork = writeNext();
      }
    }

    /** Allocates nothing. An interrupt doesn't end the wait, and stays set. */
    void await() {
      long deadline = System.nanoTime() + MAX_WAIT_NANOS;
      boolean interrupted = false;
      while (!over && deadline - System.nanoTime() > 0) {
        interrupted |= Thread.interrupted();
        LockSupport.parkNanos(deadline - System.nanoTime());
      }
      synchronized (QUEUED) {
        if (!over) {
          late = true;
          lateWriters++;
        }
      }
      if (interrupted) {
        caller.interrupt();
      }
    }
  }
}
