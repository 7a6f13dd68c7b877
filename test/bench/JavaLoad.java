import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.KV;
import io.fencekv.Fencekv;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;

/** Measures the Java client of fencekv or etcd in a closed loop. See languages.go. */
public final class JavaLoad {
  private static final List<Double> MILLIS = Collections.synchronizedList(new ArrayList<>());

  private JavaLoad() {}

  /** Runs each caller in a thread. */
  public static void main(String[] args) throws InterruptedException {
    if (args.length == 0) {
      System.out.println(List.of(Fencekv.class, Client.class));
      return;
    }
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      System.exit(1);
    });
    String store = args[0];
    String leader = args[1];
    String kind = args[2];
    int callers = Integer.parseInt(args[3]);
    String prefix = args[4];
    int keys = Integer.parseInt(args[5]);
    byte[] value = new byte[Integer.parseInt(args[6])];
    ThreadLocalRandom.current().nextBytes(value);

    var operations = store.equals("etcd") ? onEtcd(leader, value) : onFencekv(leader, value);
    for (int i = 0; i < callers; i++) {
      new Thread(() -> keepCalling(operations.get(kind), prefix, keys)).start();
    }
    measure(Double.parseDouble(args[7]), Double.parseDouble(args[8]));
    System.exit(0);
  }

  private static Map<String, Consumer<String>> onFencekv(String leader, byte[] value) {
    Fencekv kv = Fencekv.builder().endpoints(leader).build();
    return Map.of(
        "linearizable read", key -> kv.get(key).orElseThrow(),
        "plain put", key -> kv.put(key, value));
  }

  private static Map<String, Consumer<String>> onEtcd(String leader, byte[] value) {
    KV kv = Client.builder().endpoints(leader).build().getKVClient();
    return Map.of(
        "linearizable read", key -> kv.get(bytesOf(key)).join().getKvs().get(0),
        "plain put", key -> kv.put(bytesOf(key), ByteSequence.from(value)).join());
  }

  private static void keepCalling(Consumer<String> operation, String prefix, int keys) {
    while (true) {
      long sent = System.nanoTime();
      operation.accept(prefix + ThreadLocalRandom.current().nextInt(keys));
      MILLIS.add((System.nanoTime() - sent) / 1e6);
    }
  }

  private static void measure(double warmup, double seconds) throws InterruptedException {
    Thread.sleep(Math.round(warmup * 1000));
    Duration before = cpuTime();
    int first = MILLIS.size();
    Thread.sleep(Math.round(seconds * 1000));
    double cpu = cpuTime().minus(before).toNanos() / 1e9;
    List<Double> all = new ArrayList<>(MILLIS);
    System.out.printf(
        "{\"Sent\": %s, \"CPU\": %s, \"Millis\": %s}%n",
        all.size(), cpu, all.subList(first, all.size()));
  }

  private static Duration cpuTime() {
    return ProcessHandle.current().info().totalCpuDuration().orElseThrow();
  }

  private static ByteSequence bytesOf(String key) {
    return ByteSequence.from(key, StandardCharsets.UTF_8);
  }
}
