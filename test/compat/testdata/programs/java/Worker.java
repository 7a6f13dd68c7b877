import io.fencekv.Entry;
import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.Live;
import io.fencekv.LockOptions;
import io.fencekv.Op;
import io.fencekv.Outcome;
import io.fencekv.Position;
import io.fencekv.RefusedException;
import io.fencekv.Registration;
import io.fencekv.Request;
import io.fencekv.Watch;
import io.fencekv.WriteOption;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.StreamSupport;

/** Uses the Java client. The argument is a prefix. The other workers print the same. */
public final class Worker {
  /** The keys of the tree. */
  public record Config(int a, String b) {}

  private Worker() {}

  public static void main(String[] args) {
    CompletableFuture.runAsync(() -> {
      try (Fencekv kv = Fencekv.fromEnvironment()) {
        useLocks(kv, args[0] + "job");
        useKeys(kv, args[0]);
        useRequests(kv, args[0] + "payment");
        follow(kv, args[0] + "tree/");
        register(kv, args[0] + "servers/");
      }
    }, Worker::startDaemon).orTimeout(90, TimeUnit.SECONDS).join();
  }

  private static void useLocks(Fencekv kv, String job) {
    long late;
    try (Lease first = kv.lock(job, LockOptions.defaults().withHolder("first"))) {
      late = first.token();
      first.put(job, "first");
      assert kv.tryLock(job).isEmpty();
      var held = refusal(() -> kv.lock(job, LockOptions.defaults().withWait(Duration.ZERO)));
      System.out.println("held by " + held.fact("holder").orElseThrow());
    }
    try (Lease second = kv.lock(job)) {
      second.put(job, "second");
      System.out.println(refusal(() -> kv.put(job, "late", WriteOption.token(late))).code());
    }
  }

  private static void useKeys(Fencekv kv, String p) {
    Position start = kv.list(p).position();
    kv.txn(p, List.of(Op.put(p + "tree/a", "1"), Op.put(p + "tree/b", "2")));
    System.out.println(refusal(() -> kv.put(p + "tree/a", "3", WriteOption.ifRevision(0))).code());
    assert kv.get(p + "missing").isEmpty();
    System.out.println(refusal(() -> kv.document(p + "missing/")).code());
    System.out.println(kv.list(p).entries().get(p + "job").text());
    try (Watch watch = kv.watch(p + "tree/", start)) {
      System.out.println(String.join(" ", nextWritten(watch)).replace(p + "tree/", ""));
    }
  }

  private static void useRequests(Fencekv kv, String key) {
    Request request = Request.of("once");
    assert !kv.put(key, "paid", WriteOption.request(request)).replayed();
    assert kv.put(key, "paid", WriteOption.request(request)).replayed();
    assert kv.seal(key, request) == Outcome.APPLIED;
    assert kv.delete(key).isPresent();
  }

  private static void follow(Fencekv kv, String tree) {
    assert kv.load(tree, Config.class).equals(new Config(1, "2"));
    try (Live<Config> live = kv.follow(tree, Config.class)) {
      var changed = new CompletableFuture<Config>();
      live.subscribe(config -> {
        if (config.a() != 1) {
          changed.complete(config);
        }
      });
      kv.put(tree + "a", "3");
      assert changed.join().equals(new Config(3, "2"));
    }
  }

  private static void register(Fencekv kv, String servers) {
    try (Watch watch = kv.watch(servers, kv.list(servers).position());
        Registration server = kv.register(servers, "192.0.2.1:80")) {
      assert nextWritten(watch).equals(List.of(server.key()));
    }
  }

  private static List<String> nextWritten(Watch watch) {
    return StreamSupport.stream(watch.spliterator(), false).filter(e -> !e.written().isEmpty())
        .findFirst().orElseThrow().written().stream().map(Entry::key).toList();
  }

  private static RefusedException refusal(Runnable call) {
    try {
      call.run();
    } catch (RefusedException e) {
      return e;
    }
    throw new AssertionError("the call was not refused");
  }

  private static void startDaemon(Runnable work) {
    var thread = new Thread(work);
    thread.setDaemon(true);
    thread.start();
  }
}
