package io.fencekv;

import java.io.IOException;
import java.io.InputStream;
import java.io.InterruptedIOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.SocketTimeoutException;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import javax.net.ssl.SSLContext;

/** Clocks, threads and sockets. Tests replace them with simulated ones. All times are in ms. */
interface Platform {
  /** The longest wait without a look at the clocks, because timers don't count a suspend. */
  long TICK = 250;

  long monotonic();

  long wall();

  /** Reads the clock for timeouts. It leaves out pauses of the JVM, so no lease may use it. */
  long running();

  /** Runs a task in a new daemon thread. */
  void start(String name, Runnable task);

  /** Waits for an item, but for a tick at most. Returns null without one, or if interrupted. */
  <T> T poll(BlockingQueue<T> queue, long millis);

  /** Waits for a tick at most. An interrupt may end it early, and so may an unpark. */
  default void park(long millis) {
    poll(new LinkedBlockingQueue<>(), millis);
  }

  /** Opens a TCP connection. */
  Wire connect(Endpoint endpoint, InetAddress address, long deadline) throws IOException;

  default List<InetAddress> lookUp(String host) throws UnknownHostException {
    return List.of(InetAddress.getAllByName(host));
  }

  default Moment now() {
    return new Moment(monotonic(), wall());
  }

  /** Returns the time since a moment, by the clock that has advanced more. */
  default long since(Moment moment) {
    return Math.max(monotonic() - moment.monotonic(), wall() - moment.wall());
  }

  default void sleep(long millis) {
    sleep(millis, () -> true);
  }

  /** Sleeps while that is wanted, and the thread is not interrupted. */
  default void sleep(long millis, BooleanSupplier isWanted) {
    Moment began = now();
    var nothing = new LinkedBlockingQueue<>();
    while (since(began) < millis && isWanted.getAsBoolean() && !isInterrupted()) {
      poll(nothing, millis - since(began));
    }
  }

  /** Waits for work that has no timeout itself. */
  default <T> T await(Future<T> work, long deadline) throws ExecutionException, IOException {
    while (true) {
      try {
        return work.get(Math.min(deadline - running(), TICK), TimeUnit.MILLISECONDS);
      } catch (TimeoutException e) {
        if (running() >= deadline) {
          throw new SocketTimeoutException("timed out");
        }
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted");
      }
    }
  }

  static boolean isInterrupted() {
    return Thread.currentThread().isInterrupted();
  }

  /** A reading of both clocks. The monotonic one stops while the machine is suspended. */
  record Moment(long monotonic, long wall) {}

  /** An open connection. Its deadline, an interrupt and close all end a blocked read or write. */
  interface Wire {
    /** Makes the TLS handshake. */
    void encrypt(SSLContext tls, Endpoint to) throws IOException;

    InputStream input() throws IOException;

    OutputStream output() throws IOException;

    /** Sets when the connection breaks, by the running clock. */
    void setDeadline(long deadline);

    /** Reports whether it is open at both ends, and has nothing to read. */
    boolean isQuiet();

    void close();
  }
}
