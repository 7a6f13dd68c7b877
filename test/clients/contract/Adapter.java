package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.SocketTimeoutException;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.BooleanSupplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/** Connects the Java client to the cases, with fake sockets and a fake clock. See doc.go. */
final class Adapter implements Platform {
  private static final BufferedReader IN =
      new BufferedReader(new InputStreamReader(System.in, UTF_8));

  // Only one thread runs at a time. The threads of an earlier case never get another turn.
  private final List<Turn> waiting = new ArrayList<>();
  private final Fencekv kv;
  private long now;
  private Request unknown;

  private Adapter(List<?> endpoints) {
    kv = Fencekv.builder().endpoints(endpoints.toArray(new String[0])).build(this);
  }

  public static void main(String[] args) throws IOException {
    Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
      e.printStackTrace();
      System.exit(1);
    });
    Adapter adapter = null;
    for (String line = IN.readLine(); line != null; line = IN.readLine()) {
      Json order = Json.parse(Text.utf8(line));
      if (order.fields().get("endpoints") instanceof List<?> endpoints) {
        Backoff.RANDOM.setSeed(order.number("seed"));
        adapter = new Adapter(endpoints);
      }
      adapter.tell(adapter.verdict(order));
    }
  }

  private Map<String, ?> verdict(Json order) {
    for (int i = 0; i < order.number("watches"); i++) {
      start("watch", () -> watch("idle"));
    }
    await(order.number("idleMs"), () -> false);
    try {
      call(order);
      return Map.of("outcome", "applied");
    } catch (LeaseLostException e) {
      return Map.of("outcome", "lost", "message", e.getMessage());
    } catch (FencekvException e) {
      unknown = e instanceof UnknownOutcomeException doubt ? doubt.request() : null;
      return Map.of("outcome", e.outcome().name().toLowerCase(Locale.ROOT),
          "code", e instanceof RefusedException refusal ? refusal.code() : "",
          "requestId", unknown == null ? "" : unknown.id(), "message", e.getMessage());
    }
  }

  private void call(Json order) {
    WriteOption[] own = Stream.of(order.text("requestId")).filter(id -> !id.isEmpty())
        .map(id -> WriteOption.request(Request.of(id))).toArray(WriteOption[]::new);
    LockOptions lock = LockOptions.defaults().withWait(Duration.ofMillis(order.number("waitMs")))
        .withGrace(Duration.ofMillis(order.number("graceMs")));
    switch (order.text("call")) {
      case "get" -> kv.get("k");
      case "stale" -> kv.getStale("k");
      case "watch" -> watch("k");
      case "put" -> kv.put("k", "", own);
      case "resend" -> kv.put("k", "", WriteOption.request(unknown));
      case "txn" -> kv.txn("k", List.of(Op.delete("other")));
      case "lock" -> kv.lock("k", lock.withTtl(Duration.ofHours(1)));
      case "hold" -> hold(kv.lock("k", lock.withTtl(Duration.ofSeconds(6))));
      case "follow" -> closeLater(order, kv.config(ConfigOptions.of("k/").withName("adapter"),
          ConfigDocument::toMap)::close);
      case "health" -> followWithHealth(order);
      case "register" -> closeLater(order, kv.register("k", "")::close);
      case "keep" -> closeLater(order, kv.lock("k")::close);
      default -> throw new IllegalArgumentException(order.toString());
    }
  }

  private void closeLater(Json order, Runnable close) {
    await(order.number("forMs"), () -> false);
    close.run();
  }

  private void followWithHealth(Json order) {
    var options = ConfigOptions.of("k/").withName("adapter").withHealth(this::checkHealth);
    if (order.number("withinMs") > 0) {
      options = options.withHealthyWithin(Duration.ofMillis(order.number("withinMs")));
    }
    LiveConfig<?> config = kv.config(options, document -> {
      if (document.toMap().containsKey("bad")) {
        throw new IllegalArgumentException("bad");
      }
      return document;
    });
    if (order.number("stoppingMs") > 0) {
      await(order.number("stoppingMs"), () -> false);
      config.stopping();
    }
    await(order.number("forMs") - order.number("stoppingMs"), () -> false);
    config.close();
  }

  // It ignores interrupts, like a function that hangs.
  private boolean checkHealth() throws IOException, UnhealthyException {
    Json reply = ask(Map.of("check", true));
    await(reply.number("afterMs"), () -> false);
    if (!reply.text("fault").isEmpty()) {
      throw new UnhealthyException(reply.text("body"));
    }
    return true;
  }

  private void watch(String prefix) {
    kv.watch(prefix, new Position("", 1)).iterator().next();
  }

  // The signal must come by itself, and no later than a check would notice the loss.
  private void hold(Lease lease) {
    var signal = new AtomicReference<LeaseLostException>();
    lease.onLost(signal::set);
    long end = now + 5900;
    while (now < end && signal.get() == null) {
      assert lease.isHeld() : "the lease is lost without a signal";
      await(Math.min(lease.remaining().toMillis() + 1, end - now), () -> signal.get() != null);
    }
    lease.check();
  }

  @Override
  public long monotonic() {
    return now;
  }

  @Override
  public long wall() {
    return now;
  }

  @Override
  public long running() {
    return now;
  }

  @Override
  public void start(String name, Runnable task) {
    var turn = new Turn(now, () -> false, new Semaphore(0));
    waiting.add(turn);
    new SystemPlatform().start(name, () -> {
      turn.go().acquireUninterruptibly();
      task.run();
      giveTurn();
    });
  }

  @Override
  public <T> T poll(BlockingQueue<T> queue, long millis) {
    await(Math.min(millis, TICK), () -> !queue.isEmpty());
    return queue.poll();
  }

  @Override
  public <T> T await(Future<T> work, long deadline) throws ExecutionException, IOException {
    await(deadline - now, work::isDone);
    if (!work.isDone()) {
      throw new SocketTimeoutException("timed out");
    }
    return Platform.super.await(work, deadline);
  }

  @Override
  public Wire connect(Endpoint endpoint, InetAddress address, long deadline) throws IOException {
    String fault = ask(Map.of("connect", endpoint.url())).text("fault");
    if (!fault.isEmpty()) {
      throw new IOException(fault, "untrusted".equals(fault) ? new CertificateException() : null);
    }
    return new FakeWire(endpoint.url());
  }

  private void await(long millis, BooleanSupplier ready) {
    var turn = new Turn(now + Math.max(millis, 0), ready, new Semaphore(0));
    waiting.add(turn);
    giveTurn();
    turn.go().acquireUninterruptibly();
  }

  private void giveTurn() {
    Turn next = Collections.min(waiting, Comparator.comparingLong(Turn::due));
    waiting.remove(next);
    now = Math.max(now, next.due());
    next.go().release();
  }

  private void tell(Map<String, ?> event) {
    var timed = new HashMap<String, Object>(event);
    timed.put("atMs", now);
    System.out.println(Json.write(timed));
  }

  private Json ask(Map<String, ?> event) throws IOException {
    tell(event);
    return Json.parse(Text.utf8(IN.readLine()));
  }

  /** A thread that waits until its time has come, or it is ready. */
  private record Turn(long at, BooleanSupplier ready, Semaphore go) {
    long due() {
      return ready.getAsBoolean() ? -1 : at;
    }
  }

  /** A connection for one request. */
  private final class FakeWire extends InputStream implements Wire {
    private final ByteArrayOutputStream request = new ByteArrayOutputStream();
    private final String url;
    private InputStream response;
    private long deadline;

    FakeWire(String url) {
      this.url = url;
    }

    @Override
    public int read() throws IOException {
      if (response == null) {
        response = new ByteArrayInputStream(Text.utf8(respond()));
      }
      return response.read();
    }

    private String respond() throws IOException {
      String[] parts = request.toString(UTF_8).split("\r\n\r\n", 2);
      String[] words = parts[0].split(" ");
      Map<String, String> headers = parts[0].lines().skip(1).map(line -> line.split(": ", 2))
          .collect(Collectors.toMap(header -> header[0], header -> header[1]));
      Json reply = ask(
          Map.of("method", words[0], "url", url + words[1], "headers", headers, "body", parts[1]));
      long due = now + reply.number("afterMs");
      await(Math.min(due, deadline) - now, () -> false);
      if (due > deadline || "cut".equals(reply.text("fault"))) {
        throw new IOException("the connection broke");
      }
      var text = new StringJoiner("\r\n").add("HTTP/1.1 " + reply.number("status"));
      ((Map<?, ?>) reply.fields().get("headers")).forEach((name, v) -> text.add(name + ": " + v));
      int missing = "half".equals(reply.text("fault")) ? 1 : 0;
      text.add("Content-Length: " + (Text.utf8(reply.text("body")).length + missing));
      return text.add("").add(reply.text("body")).toString();
    }

    @Override
    public void encrypt(SSLContext tls, Endpoint to) {
      throw new UnsupportedOperationException("the cases have no TLS");
    }

    @Override
    public InputStream input() {
      return this;
    }

    @Override
    public OutputStream output() {
      return request;
    }

    @Override
    public void setDeadline(long deadline) {
      this.deadline = deadline;
    }

    @Override
    public boolean isQuiet() {
      return false;
    }

    @Override
    public void close() {
      response = InputStream.nullInputStream();
    }
  }
}
