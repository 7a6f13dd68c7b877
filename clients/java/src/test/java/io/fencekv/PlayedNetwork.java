package io.fencekv;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import javax.net.ssl.SSLContext;

/** Has real threads. The test moves its clock, and responds to each request itself. */
class PlayedNetwork extends SystemPlatform {
  final List<Line> lines = new CopyOnWriteArrayList<>();
  private final BlockingQueue<Line> requests = new LinkedBlockingQueue<>();
  private final AtomicLong now = new AtomicLong();
  private final AtomicInteger threads = new AtomicInteger();

  void pass(long millis) {
    now.addAndGet(millis);
  }

  /** Waits for the next request, and returns its connection. */
  Line nextRequest() {
    Remote.await(() -> !requests.isEmpty());
    return requests.remove();
  }

  List<Line> openLines() {
    return lines.stream().filter(Line::isQuiet).toList();
  }

  void awaitThreads(int count) {
    Remote.await(() -> threads.get() == count);
  }

  @Override
  public long monotonic() {
    return now.get();
  }

  @Override
  public long wall() {
    return now.get();
  }

  @Override
  public long running() {
    return now.get();
  }

  @Override
  public void start(String name, Runnable task) {
    threads.incrementAndGet();
    super.start(name, () -> {
      task.run();
      threads.decrementAndGet();
    });
  }

  @Override
  public <T> T poll(BlockingQueue<T> queue, long millis) {
    return super.poll(queue, Math.min(millis, 5));
  }

  @Override
  public void park(long millis) {
    super.park(Math.min(millis, 5));
  }

  @Override
  public Wire connect(Endpoint endpoint, InetAddress address, long deadline) {
    var line = new Line();
    lines.add(line);
    return line;
  }

  /** A connection without a deadline. */
  final class Line implements Wire {
    private final BlockingQueue<byte[]> responses = new LinkedBlockingQueue<>();
    private volatile boolean closed;

    void respond() {
      respond("200 OK\r\nFencekv-Node: n1");
    }

    void respond(String head) {
      responses.add(Text.utf8("HTTP/1.1 " + head + "\r\nContent-Length: 2\r\n\r\n{}"));
    }

    @Override
    public InputStream input() {
      return new InputStream() {
        @Override
        public int read() {
          throw new UnsupportedOperationException("a connection reads into its buffer");
        }

        // The buffer takes a whole response, so each read follows a request.
        @Override
        public int read(byte[] buffer, int offset, int length) throws IOException {
          requests.add(Line.this);
          while (!closed) {
            byte[] response = poll(responses, TICK);
            if (response != null) {
              System.arraycopy(response, 0, buffer, offset, response.length);
              return response.length;
            }
          }
          throw new IOException("closed");
        }
      };
    }

    @Override
    public OutputStream output() {
      return OutputStream.nullOutputStream();
    }

    @Override
    public void encrypt(SSLContext tls, Endpoint to) {}

    @Override
    public void setDeadline(long deadline) {}

    @Override
    public boolean isQuiet() {
      return !closed;
    }

    @Override
    public void close() {
      closed = true;
    }
  }
}
