package starter;

import io.fencekv.RefusedException;
import io.fencekv.spring.LiveProperties;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.Scanner;
import java.util.function.Supplier;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.annotation.Bean;

/** The application of test/clients/config_life_test.go. */
@EnableAutoConfiguration
final class Program {
  private static final Scanner VERDICTS = new Scanner(System.in, StandardCharsets.UTF_8);

  public static void main(String[] args) throws IOException, InterruptedException {
    Service service = start();
    if (!System.getenv("FORK").isEmpty()) {
      new ProcessBuilder("true").start().waitFor();
    }
    Settings shown = service.settings().get();
    System.out.println("started " + shown);
    while (true) { // live properties have no listeners
      Thread.sleep(20);
      Settings current = service.settings().get();
      if (!current.equals(shown)) {
        System.out.println("change " + current);
        shown = current;
      }
    }
  }

  @Bean
  Service service(LiveProperties live) {
    return new Service(live.of(Settings.class));
  }

  private static Service start() {
    String optional = System.getenv("OPTIONAL");
    String layers = System.getenv("LAYERS").replace(optional, "optional:" + optional);
    if (!System.getenv("ANY_CACHE").isEmpty()) {
      System.setProperty("fencekv.strict-cache", "false");
    }
    try {
      return SpringApplication.run(Program.class, "--spring.main.banner-mode=off",
          "--spring.config.import=fencekv:" + layers.replace(',', ';'),
          "--fencekv.consumer=${NAME}", "--fencekv.timeout=${TIMEOUT_MS}ms",
          "--fencekv.cache-dir=" + Path.of(System.getenv("CACHE")).getParent())
          .getBean(Service.class);
    } catch (IllegalStateException e) {
      System.out.println("failed " + (e.getCause() instanceof RefusedException r ? r.code() : e));
      throw e;
    }
  }

  record Service(Supplier<Settings> settings) implements AutoCloseable {
    @Override
    public void close() {
      System.out.println("stopped " + settings.get());
    }
  }

  record Db(long id) {}

  @ConfigurationProperties
  record Settings(String mode, Db db) {
    Settings {
      System.out.println("check " + mode + " " + db.id());
      VERDICTS.nextLine(); // TestLife accepts everything
    }

    @Override
    public String toString() {
      return mode + " " + db.id();
    }
  }
}
