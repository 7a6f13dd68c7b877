package io.fencekv;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.security.cert.CertificateException;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;

/** The real clocks, threads and sockets. It uses no pool that the program could starve. */
class SystemPlatform implements Platform {
  private static final long WATCHDOG_PERIOD = 50;

  private final Set<SocketWire> open = ConcurrentHashMap.newKeySet();
  private final Runnable deadlines = Loops.surviving(this::enforceDeadlines);

  // Guarded by this.
  private Thread watchdog;
  private long lastReading;
  private long running;

  @Override
  public long monotonic() {
    return Math.floorDiv(System.nanoTime(), 1_000_000);
  }

  @Override
  public long wall() {
    return System.currentTimeMillis();
  }

  // While anybody waits, this is read at least once in a tick. So a much longer gap is a pause.
  @Override
  public synchronized long running() {
    long now = monotonic();
    running += Math.max(0, Math.min(now - lastReading, 2 * TICK));
    lastReading = now;
    return running;
  }

  @Override
  public void start(String name, Runnable task) {
    startThread(name, task);
  }

  @Override
  public <T> T poll(BlockingQueue<T> queue, long millis) {
    running();
    try {
      return queue.poll(Math.min(millis, TICK), TimeUnit.MILLISECONDS);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return null;
    }
  }

  // Unlike a wait for a queue, this allocates nothing.
  @Override
  public void park(long millis) {
    running();
    LockSupport.parkNanos(Math.min(millis, TICK) * 1_000_000);
  }

  @Override
  public Wire connect(Endpoint endpoint, InetAddress address, long deadline) throws IOException {
    var wire = new SocketWire(deadline);
    try {
      watch(wire);
      wire.socket.setTcpNoDelay(true);
      wire.channel.connect(new InetSocketAddress(address, endpoint.port()));
      return wire;
    } catch (IOException | RuntimeException e) {
      wire.close();
      throw running() >= deadline ? new SocketTimeoutException("no connection in time")
          : new IOException(Text.reason(e), e);
    } catch (Error e) { // the watchdog may not have started
      wire.close();
      throw e;
    }
  }

  private static Thread startThread(String name, Runnable task) {
    var thread = new OwnThread(task, "fencekv " + Text.printable(name));
    thread.setDaemon(true);
    // A thread that inherits no thread locals gets the system's class loader. In a jar of Spring
    // Boot, that finds none of the program's classes.
    thread.setContextClassLoader(Thread.currentThread().getContextClassLoader());
    thread.start();
    return thread;
  }

  private synchronized void watch(SocketWire wire) {
    open.add(wire);
    if (watchdog == null || !watchdog.isAlive()) {
      watchdog = startThread("deadlines", deadlines);
    }
  }

  // The timeout of a socket covers no write, and starts again with each byte that arrives.
  private void enforceDeadlines() {
    while (keepsWatchdog()) {
      Thread.interrupted(); // connections need their deadlines, whoever wants this thread to end
      sleep(WATCHDOG_PERIOD);
      long now = running();
      open.stream().filter(wire -> now >= wire.deadline).forEach(Wire::close);
    }
  }

  private synchronized boolean keepsWatchdog() {
    watchdog = open.isEmpty() ? null : watchdog;
    return watchdog != null;
  }

  /** Unlike a plain socket, a channel obeys interrupts and ignores the JVM's SOCKS proxy. */
  private final class SocketWire implements Wire {
    private final SocketChannel channel = SocketChannel.open();
    private Socket socket = channel.socket();
    private volatile long deadline;

    SocketWire(long deadline) throws IOException {
      this.deadline = deadline;
    }

    @Override
    public void encrypt(SSLContext tls, Endpoint to) throws IOException {
      var ssl = (SSLSocket) tls.getSocketFactory().createSocket(socket, to.host(), to.port(), true);
      SSLParameters parameters = ssl.getSSLParameters();
      parameters.setEndpointIdentificationAlgorithm("HTTPS");
      parameters.setProtocols(new String[] {"TLSv1.3", "TLSv1.2"});
      ssl.setSSLParameters(parameters);
      try {
        ssl.startHandshake();
      } catch (SSLException e) {
        // If the node hangs up early, the JDK's message is only the name of a method.
        String why = e.getCause() instanceof IOException cause
            ? Text.reason(cause) + ". The node may have refused your certificate" : Text.reason(e);
        if (e.getCause() instanceof CertificateException) {
          why += ". Check the node's name, and the CA in FENCEKV_CACERT or the builder";
        }
        throw new IOException("the TLS handshake failed: " + why, e);
      }
      socket = ssl;
    }

    @Override
    public InputStream input() throws IOException {
      return socket.getInputStream();
    }

    @Override
    public OutputStream output() throws IOException {
      return socket.getOutputStream();
    }

    @Override
    public void setDeadline(long deadline) {
      this.deadline = deadline;
    }

    @Override
    public boolean isQuiet() {
      try {
        channel.configureBlocking(false);
        int read = channel.read(ByteBuffer.allocate(1));
        channel.configureBlocking(true);
        return read == 0;
      } catch (IOException e) {
        return false;
      }
    }

    @Override
    public void close() {
      open.remove(this);
      try {
        channel.close(); // closing the TLS socket could block
      } catch (IOException e) {
        Log.warn("a connection can't be closed", e);
      }
    }
  }
}
