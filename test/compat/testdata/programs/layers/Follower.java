import io.fencekv.ConfigOptions;
import io.fencekv.Fencekv;
import io.fencekv.LiveConfig;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;

/** Prints layered settings for each cache. The arguments are a timeout in ms, and the caches. */
public final class Follower {
  /** The section db. */
  public record Db(String host, long id) {}

  /** The merged document. */
  public record Settings(Db db) {}

  private Follower() {}

  public static void main(String[] args) {
    Duration timeout = Duration.ofMillis(Long.parseLong(args[0]));
    try (Fencekv kv = Fencekv.builder().environment(System.getenv()).timeout(timeout).build()) {
      for (String cache : List.of(args).subList(1, args.length)) {
        var options = ConfigOptions.of("cfg/defaults/", "cfg/web/").withCache(Path.of(cache));
        try (LiveConfig<Settings> config = kv.config(options, Settings.class)) {
          System.out.println(config.get().db().host() + " " + config.get().db().id());
        }
      }
    }
  }
}
