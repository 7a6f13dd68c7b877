package boot;

import io.fencekv.Fencekv;
import io.fencekv.spring.FencekvAutoConfiguration;
import io.fencekv.spring.LiveProperties;
import java.lang.reflect.Method;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.ssl.SslAutoConfiguration;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.unit.DataSize;

/** The starter's configuration. Limits and Checkout come from the guide. */
@SuppressWarnings("try")
final class Imports extends Cases {
  private static final String IMPORT = "spring.config.import=";
  private static final String DOWN = "fencekv.addr=" + System.getenv("UNAVAILABLE");
  private static final String HASTY = "fencekv.timeout=300ms";

  enum Mode { READ_ONLY }

  record Server(String host, int port, Set<String> tags) {}

  @ConfigurationProperties("shapes")
  record Shapes(String name, String greeting, String version, boolean enabled, int maxItems,
      long big, BigDecimal price, Mode mode, LocalDate day, DataSize size, List<Duration> timeouts,
      List<String> zones, List<Integer> ports, List<String> none, String nothing,
      Map<String, String> empty, List<Server> servers, Map<String, String> labels,
      Map<String, List<Integer>> groups, List<List<Integer>> grid, Map<String, Object> free) {}

  @ImportAutoConfiguration({FencekvAutoConfiguration.class, SslAutoConfiguration.class})
  @EnableConfigurationProperties(Shapes.class)
  static class Plain {}

  @Import({Plain.class, Checkout.class})
  static class Live {}

  public void bindsAsBootDoes() throws Exception {
    for (String format : List.of("yaml", "properties")) {
      shell("fencekv apply shapes." + format + " " + format + "/");
      try (var direct = start(Plain.class, IMPORT + "file:shapes." + format);
          var stored = start(Plain.class, IMPORT + "fencekv:" + format + "/")) {
        Shapes want = direct.getBean(Shapes.class);
        expect(1000, want.maxItems());
        expect(want, stored.getBean(Shapes.class));
        expect(want, stored.getBean(LiveProperties.class).of(Shapes.class).get());
      }
    }
  }

  public void layersOverride() throws Exception {
    apply("low/", "shapes: {name: low, version: low, greeting: low, zones: [a, b], max-items: 1}");
    apply("high/", "shapes: {name: high, greeting: high, zones: [c]}");
    String layers = IMPORT + "fencekv:low/;optional:absent/;high/";
    try (var app = start(Plain.class, layers, "shapes.greeting=argument")) {
      Shapes got = app.getBean(Shapes.class);
      expect(List.of("high", "low", "argument", List.of("c")),
          List.of(got.name(), got.version(), got.greeting(), got.zones()));
    }
    apply("high/ --rollout=false", "shapes: {maxItems: 2}");
    fails("one property with two values", () -> start(Plain.class, layers));
  }

  public void refusesWhatCannotWork() throws Exception {
    fails("key_not_found", () -> start(Plain.class, IMPORT + "fencekv:absent/"));
    fails("must end in /", () -> start(Plain.class, IMPORT + "optional:fencekv:absent"));
    fails("cache-dir has no copy", () -> start(Plain.class, IMPORT + "fencekv:a/", DOWN, HASTY));
    apply("profiles/", "spring: {profiles: {active: prod}}");
    fails("can't come from the store", () -> start(Plain.class, IMPORT + "fencekv:profiles/"));
    apply("own/", "fencekv: {fencedLocks: [a]}");
    fails("can't come from the store", () -> start(Plain.class, IMPORT + "fencekv:own/"));
    fails("remove fencekv.fenced-locks", () -> start(Plain.class, "fencekv.fenced-locks=a"));
    fails("no properties named [fencekv.fenced-lock]",
        () -> start(Plain.class, "fencekv.fenced-lock=a"));
    Files.writeString(Path.of("late.properties"), IMPORT + "optional:fencekv:absent/");
    Files.writeString(Path.of("late-prod.properties"), "fencekv.cache-dir=late");
    fails("was set only after",
        () -> start(Plain.class, "spring.config.name=late", "spring.profiles.active=prod"));
  }

  public void optionalImport() throws Exception {
    String optional = IMPORT + "optional:fencekv:later/";
    try (var app = start(Plain.class, optional)) {
      Supplier<Shapes> shapes = app.getBean(LiveProperties.class).of(Shapes.class);
      apply("later/ --rollout=false", "shapes: {name: here}");
      await(() -> "here".equals(shapes.get().name()));
    }
    try (var app = start(Plain.class, optional, DOWN, HASTY)) {
      has("later/=skipped", health(app));
    }
    fails("unauthenticated", () -> start(Plain.class, optional, "fencekv.auth-token="));
  }

  public void liveValues() throws Exception {
    apply("live/", "{limits: {items: 2, countries: [de]}, shapes: {name: first}}");
    try (var app = start(Live.class, IMPORT + "fencekv:live/")) {
      Checkout checkout = app.getBean(Checkout.class);
      Limits first = app.getBean(LiveProperties.class).of(Limits.class).get();
      fails("UnsupportedOperation", () -> first.countries().add("fr"));
      expect(false, checkout.accepts(3));
      apply("live/ --rollout --bake 0s", "{limits: {items: 3}, shapes: {name: second}}");
      expect(true, checkout.accepts(3));
      expect(2, first.items());
      expect("first", app.getBean(Shapes.class).name());
      expect("first", app.getEnvironment().getProperty("shapes.name"));

      for (String bad : List.of("limits: {items: 0}", "{limits: {items: 1}, shapes: {size: x}}",
          "spring: {ssl: {bundle: {watch: {file: {quiet-period: soon}}}}}")) {
        fails("the old values are back", () -> apply("live/ --rollout", bad));
        expect(true, checkout.accepts(3));
      }
      await(() -> health(app).startsWith("UP"));
      apply("live/ --rollout=false", "limits: {items: 0}");
      await(() -> health(app).startsWith("DEGRADED {fencekv:live/="));
      expect(true, checkout.accepts(3));
    }
    expect(0, consumers("live/"));
  }

  public void stagesSpareTheOthers() throws Exception {
    apply("staged/", "limits: {items: 1}");
    try (var canary = start(Live.class, IMPORT + "fencekv:staged/");
        var other = start(Live.class, IMPORT + "fencekv:staged/")) {
      var rollout = CompletableFuture.supplyAsync(() -> failureOf(() -> apply(
          "staged/ --bake 0s --stages 1 --check ': >baking; until [ -e go ]; do sleep 0.1; done'",
          "limits: {items: 2}")));
      await(() -> Files.exists(Path.of("baking")) || rollout.isDone());
      var accepting = Stream.of(canary, other).map(app -> app.getBean(Checkout.class).accepts(2))
          .sorted().toList();
      Files.createFile(Path.of("go"));
      expect("success", rollout.get());
      expect(List.of(false, true), accepting);
      expect(true, other.getBean(Checkout.class).accepts(2));
    }
  }

  public void cachesOnlyWhatHasStarted() throws Exception {
    String layers = IMPORT + "fencekv:cached/";
    String cache = "fencekv.cache-dir=new/folder";
    apply("cached/", "limits: {items: 5}");
    start(Live.class, layers, cache).close();
    apply("cached/ --rollout=false", "limits: {items: 0}");
    fails("items violates Min", () -> start(Live.class, layers, cache));
    expect(0, consumers("cached/"));
    // DOWN stands in for the same cluster, but has another address.
    try (var app = start(Live.class, layers, cache, DOWN, HASTY, "fencekv.strict-cache=false")) {
      expect(true, app.getBean(Checkout.class).accepts(5));
      has("DEGRADED {cluster=", health(app));
    }
  }

  public void sslBundle() throws Exception {
    apply("web/", "shapes: {name: private}");
    shell("fencekv access grant web web/ read,rollout; fencekv access grant next next/ read");
    String bundle = "spring.ssl.bundle.pem.kv.";
    try (var app = start(Plain.class, IMPORT + "fencekv:web/", "fencekv.ssl-bundle=kv",
        "fencekv.auth-token=", "fencekv.cacert=", bundle + "truststore.certificate=tls/ca.pem",
        bundle + "keystore.certificate=tls/clients/web/cert.pem",
        bundle + "keystore.private-key=tls/clients/web/key.pem", bundle + "reload-on-update=true",
        "spring.ssl.bundle.watch.file.quiet-period=500ms")) {
      expect("private", app.getBean(Shapes.class).name());
      await(() -> health(app).startsWith("UP"));
      Fencekv client = app.getBean(Fencekv.class);
      fails("forbidden", () -> client.get("next/a"));
      shell("cp tls/clients/next/*.pem tls/clients/web/");
      await(() -> failureOf(() -> client.get("next/a")).equals("success"));
    }
    fails("unknown bundle",
        () -> start(Plain.class, IMPORT + "fencekv:a/", "fencekv.ssl-bundle=b"));
  }

  private static void apply(String arguments, String yaml) throws Exception {
    shell("echo '" + yaml + "' | fencekv apply - " + arguments);
  }

  private static int consumers(String layer) {
    try (var client = Fencekv.fromEnvironment()) {
      return client.list("rollouts/" + layer + "@consumers/").entries().size();
    }
  }

  /** The indicator's type depends on the version of Boot. */
  private static String health(ApplicationContext app) {
    Object indicator = app.getBean("fencekvHealthIndicator");
    Method health = ClassUtils.getMethod(indicator.getClass().getInterfaces()[0], "health");
    return ReflectionUtils.invokeMethod(health, indicator).toString();
  }
}
