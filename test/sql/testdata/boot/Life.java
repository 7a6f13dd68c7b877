package boot;

import io.fencekv.Fencekv;
import io.fencekv.spring.FencekvAutoConfiguration;
import io.fencekv.spring.LiveProperties;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** An application's start, its stop, and what happens to its store in between. */
@SuppressWarnings("try")
final class Life extends Cases {
  static final String IMPORT = "spring.config.import=";
  private static final String DOWN = "fencekv.addr=" + System.getenv("UNAVAILABLE");
  private static final String OFF = "fencekv.enabled=false";

  @ImportAutoConfiguration(FencekvAutoConfiguration.class)
  @Import(Checkout.class)
  static class Shop {}

  @EnableAutoConfiguration
  @Import(Checkout.class)
  static class WholeShop {}

  @Import(WholeShop.class)
  static class WithOwnProvider {
    @Bean
    LockProvider granting() {
      return times -> Optional.of(() -> { });
    }
  }

  /** Its beans are made before the starter's, and so destroyed after them. */
  @ImportAutoConfiguration(FencekvAutoConfiguration.class)
  static class WithScheduler {
    @Bean
    ThreadPoolTaskScheduler scheduler() {
      var scheduler = new ThreadPoolTaskScheduler();
      scheduler.setWaitForTasksToCompleteOnShutdown(true);
      return scheduler;
    }

    @Bean
    Stopping stopping() {
      return new Stopping();
    }
  }

  @Import(WithScheduler.class)
  static class WithOwnClient {
    @Bean
    Fencekv client() {
      return Fencekv.fromEnvironment();
    }
  }

  static final class Stopping implements DisposableBean {
    final CompletableFuture<Void> begun = new CompletableFuture<>();

    @Override
    public void destroy() {
      begun.complete(null);
    }
  }

  public void switchedOff() throws Exception {
    String[] settings = {OFF, DOWN, IMPORT + "fencekv:absent/", "fencekv.fenced-locks=shedlock/a",
        "fencekv.ssl-bundle=unknown", "limits.items=2"};
    try (var log = new Output(); var app = start(WholeShop.class, settings)) {
      has("fencekv.enabled is false", log.text());
      expect(true, app.getBean(Checkout.class).accepts(2));
      expect(false, app.containsBean("fencekvHealthIndicator"));
      fails("the client is closed", () -> app.getBean(Fencekv.class).get("a"));
      fails("declare a LockProvider", () -> lock(app, "a"));
    }
    try (var app = start(WithOwnProvider.class, settings)) {
      expect(true, lock(app, "a").isPresent());
    }
  }

  public void switchedTooLate() throws Exception {
    Files.writeString(Path.of("switch.properties"), IMPORT + "fencekv:absent/\n" + OFF);
    Files.writeString(Path.of("switch-prod.properties"), "fencekv.enabled=true");
    fails("fencekv.enabled was set only after",
        () -> start(Shop.class, "spring.config.name=switch", "spring.profiles.active=prod"));
  }

  public void emptyIsUnset() throws Exception {
    shell("fencekv put unset/limits/items 3");
    var variables = new HashMap<String, Object>(System.getenv());
    Stream.of("ENABLED", "STRICT_CACHE", "CACHE_DIR", "SSL_BUNDLE", "AUTH_TOKEN_FILE")
        .forEach(name -> variables.put("FENCEKV_" + name, ""));
    var environment = new StandardEnvironment();
    String name = StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
    environment.getPropertySources()
        .replace(name, new SystemEnvironmentPropertySource(name, variables));
    try (var app = new SpringApplicationBuilder(Shop.class).environment(environment)
        .run("--" + IMPORT + "fencekv:unset/", "--spring.main.banner-mode=off")) {
      expect(true, app.getBean(Checkout.class).accepts(3));
    }
  }

  public void cacheFolderCannotBeMade() throws Exception {
    shell("fencekv put folder/limits/items 3; : >plain-file");
    try (var log = new Output();
        var app = start(Shop.class, IMPORT + "fencekv:folder/", "fencekv.cache-dir=plain-file/a")) {
      expect(true, app.getBean(Checkout.class).accepts(3));
      has("fencekv.cache-dir can't be made", log.text());
    }
  }

  public void cacheOfOtherEndpoints() throws Exception {
    shell("fencekv put strict/limits/items 3");
    String layers = IMPORT + "fencekv:strict/";
    String cache = "fencekv.cache-dir=strict";
    String hasty = "fencekv.timeout=300ms";
    start(Shop.class, layers, cache).close();
    start(Shop.class, layers, cache, DOWN, hasty, "fencekv.strict-cache=false").close();
    fails(System.getenv("FENCEKV_ADDR") + ", but this program uses " + System.getenv("UNAVAILABLE"),
        () -> start(Shop.class, layers, cache, DOWN, hasty));
  }

  public void hiddenValues() throws Exception {
    shell("echo 'limits: {items: 1, countries: [de, fr]}' | fencekv apply - hidden/");
    Files.writeString(Path.of("hidden.properties"), IMPORT + "fencekv:hidden/\nown.low=file");
    Files.writeString(Path.of("hidden-prod.properties"), "limits.countries=it\nown.maxSize=7");
    try (var log = new Output();
        var app = start(Shop.class, "spring.config.name=hidden", "spring.profiles.active=prod")) {
      has("[limits.countries] in fencekv:hidden/ have no effect", log.text());
      has("hidden-prod.properties", log.text());
      log.reset();
      shell("echo 'own: {max-size: 8, low: stored}' | fencekv apply - hidden/ --bake 0s");
      has("[own.max-size] in fencekv:hidden/ have no effect", log.text());
      expect(1L, log.text().lines().filter(line -> line.contains("have no effect")).count());
    }
  }

  public void emptyReplacementCluster() throws Exception {
    try (var node = new Node()) {
      String[] settings = {IMPORT + "optional:fencekv:kept/", "fencekv.addr=" + node.addr,
          "fencekv.auth-token=", "fencekv.cacert=", "fencekv.cache-dir=kept"};
      node.shell("fencekv put kept/shapes/name first");
      try (var log = new Output(); var app = start(Imports.Plain.class, settings)) {
        Supplier<String> name = liveName(app);
        node.replace();
        await(() -> name.get() == null || log.text().contains("is refused"));
        expect("first", name.get());
        try (var restarted = start(Imports.Plain.class, settings)) {
          expect("first", liveName(restarted).get());
        }
        node.shell("fencekv put kept/shapes/name second");
        await(() -> "second".equals(name.get()));
        node.shell("fencekv delete kept/shapes/name");
        await(() -> name.get() == null);
      }
    }
  }

  public void jobUnlocksDuringShutdown() throws Exception {
    var app = start(WithScheduler.class, "fencekv.timeout=90s");
    Fencekv client = app.getBean(Fencekv.class);
    CompletableFuture<Void> stopping = app.getBean(Stopping.class).begun;
    SimpleLock held = lock(app, "draining").orElseThrow()
        .extend(Duration.ofHours(2), Duration.ZERO).orElseThrow();
    app.getBean(ThreadPoolTaskScheduler.class).execute(() -> {
      stopping.join();
      held.unlock();
    });
    app.close();
    fails("the client is closed", client::ping);
    expectFree("draining");
  }

  public void ownClientWaitsToo() throws Exception {
    var app = start(WithOwnClient.class, "fencekv.timeout=90s");
    LockProvider provider = app.getBean(LockProvider.class);
    SimpleLock held = lock(app, "own").orElseThrow();
    var closed = CompletableFuture.runAsync(app::close);
    await(() -> closed.isDone() || !runs(provider, "another"));
    held.unlock();
    closed.join();
    expectFree("own");
  }

  public void shutdownHasALimit() throws Exception {
    try (var log = new Output()) {
      var app = start(WithScheduler.class);
      lock(app, "endless").orElseThrow();
      app.close();
      has("the jobs [endless] are still running", log.text());
    }
  }

  private static void expectFree(String job) {
    try (var next = start(WithScheduler.class)) {
      expect(true, runs(next.getBean(LockProvider.class), job));
    }
  }

  private static boolean runs(LockProvider provider, String job) {
    Optional<SimpleLock> lock = provider.lock(twoHours(job));
    lock.ifPresent(SimpleLock::unlock);
    return lock.isPresent();
  }

  private static Optional<SimpleLock> lock(ApplicationContext app, String job) {
    return app.getBean(LockProvider.class).lock(twoHours(job));
  }

  private static LockConfiguration twoHours(String job) {
    return new LockConfiguration(Instant.now(), job, Duration.ofHours(2), Duration.ZERO);
  }

  private static Supplier<String> liveName(ApplicationContext app) {
    Supplier<Imports.Shapes> shapes = app.getBean(LiveProperties.class).of(Imports.Shapes.class);
    return () -> shapes.get().name();
  }

  /** Collects the log until it is closed. */
  static final class Output implements AutoCloseable {
    private final PrintStream original = System.out;
    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();

    Output() {
      System.setOut(new PrintStream(bytes, true));
    }

    String text() {
      return bytes.toString();
    }

    void reset() {
      bytes.reset();
    }

    @Override
    public void close() {
      System.setOut(original);
    }
  }

  /** A cluster of one node, which an empty one can replace at the same address. */
  private static final class Node implements AutoCloseable {
    private String addr = ":0";
    private Process process;

    Node() throws Exception {
      run();
    }

    void replace() throws Exception {
      close();
      run();
    }

    void shell(String line) throws Exception {
      Cases.shell("FENCEKV_ADDR=" + addr + " FENCEKV_AUTH_TOKEN= FENCEKV_CACERT= " + line);
    }

    @Override
    public void close() {
      process.destroy();
      process.onExit().join();
    }

    private void run() throws Exception {
      String port = addr.substring(addr.lastIndexOf(':') + 1);
      var dev = new ProcessBuilder("fencekv", "dev", "--nodes", "1", "--port", port, "-o", "json");
      dev.environment().keySet().removeIf(name -> name.startsWith("FENCEKV_"));
      process = dev.redirectError(ProcessBuilder.Redirect.DISCARD).start();
      BufferedReader ready = process.inputReader();
      addr = ready.readLine().replaceAll(".*\"addr\":\"([^\"]+)\".*", "$1");
    }
  }
}
