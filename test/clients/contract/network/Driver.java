import static java.nio.charset.StandardCharsets.UTF_8;

import io.fencekv.ConfigDocument;
import io.fencekv.ConfigOptions;
import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.LiveConfig;
import io.fencekv.Position;
import io.fencekv.Watch;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.security.Security;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Executors;

/** Runs many Java clients for the table of network faults, one in each instance. See doc.go. */
final class Driver {
  private volatile Fencekv kv;
  private volatile Lease lease;
  private volatile LiveConfig<Map<String, ?>> config;

  public static void main(String[] args) throws IOException {
    // The JVM's cache would hide a fault of DNS for the first 30 seconds.
    Security.setProperty("networkaddress.cache.ttl", "0");
    Security.setProperty("networkaddress.cache.negative.ttl", "0");
    var drivers = new HashMap<String, Driver>();
    var threads = Executors.newCachedThreadPool();
    var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      List<String> words = List.of(line.split(" "));
      Driver driver = drivers.computeIfAbsent(words.get(1), name -> new Driver());
      threads.execute(() -> driver.run(words));
    }
    System.exit(0);
  }

  private void run(List<String> words) {
    try {
      call(words.get(2), words.subList(3, words.size()));
      System.out.println(words.get(0));
    } catch (RuntimeException | AssertionError e) {
      System.out.println(words.get(0) + " " + e.toString().replace('\n', ' '));
    }
  }

  private void call(String name, List<String> args) {
    switch (name) {
      case "ping" -> { }
      case "open" -> open(args.get(0), Path.of(args.get(1)));
      case "get" -> kv.get(args.get(0));
      case "put" -> kv.put(args.get(0), "");
      case "lock" -> {
        lease = kv.lock(args.get(0));
      }
      case "held" -> lease.check();
      case "register" -> kv.register(args.get(0), "");
      case "follow" -> {
        config = kv.config(ConfigOptions.of(args.get(0)), ConfigDocument::toMap);
      }
      case "changed" -> {
        assert config.get().containsKey("changed") : "the configuration is the old one";
      }
      case "watch" -> watch(args.get(0), Long.parseLong(args.get(1)));
      case "close" -> kv.close();
      default -> throw new IllegalArgumentException("there is no such call");
    }
  }

  private void open(String endpoints, Path ca) {
    kv = Fencekv.builder().endpoints(endpoints.split(",")).caCertificate(ca).build();
  }

  private void watch(String key, long after) {
    try (Watch watch = kv.watch(key, new Position("", after))) {
      watch.iterator().next();
    }
  }
}
