import io.fencekv.ConfigOptions;
import io.fencekv.Fencekv;
import java.util.Arrays;
import java.util.Map;
import java.util.Optional;

/** Follows configuration with the Java client. See main.go. */
public final class Follower {
  private Follower() {}

  /** Takes an endpoint and the layers. */
  public static void main(String[] args) throws InterruptedException {
    try (Fencekv kv = Fencekv.builder().endpoints(args[0]).build()) {
      kv.config(ConfigOptions.of(Arrays.copyOfRange(args, 1, args.length)), Settings.class);
      Thread.currentThread().join();
    }
  }

  record Settings(Optional<Map<String, String>> texts, Optional<Map<String, Service>> services) {}

  record Service(String host, String path, String owner, String region, String comment,
      int port, int retries, int weight, boolean enabled, boolean traced) {}
}
