package boot;

import io.fencekv.Fencekv;
import io.fencekv.WriteOption;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.springframework.boot.ApplicationRunner;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/** Spring Cloud's refresh, which loads all imports again. Jasypt takes part if it is there. */
final class Cloud extends Cases {
  private static final String KEEPS = "the refresh keeps the last good values of fencekv:";
  private static final String PASSWORD = "jasypt.encryptor.password=test";
  private static final String NO_JASYPT = "spring.autoconfigure.exclude="
      + "com.ulisesbocchio.jasyptspringbootstarter.JasyptSpringBootAutoConfiguration";

  /** A runner works before the application is ready. */
  @Import(Life.WholeShop.class)
  static class WithRunner {
    @Bean
    ApplicationRunner runner(ApplicationContext app) {
      return arguments -> {
        for (String items : List.of("2", "0")) {
          app.getBean(Fencekv.class).put("early/limits/items", items, WriteOption.now());
          expect("2", refreshed(app));
        }
      };
    }
  }

  public void refreshSeesTheWriteBeforeIt() throws Exception {
    shell("fencekv put written/limits/items 1");
    try (var log = new Life.Output();
        var app = start(Life.WholeShop.class, Life.IMPORT + "fencekv:written/", NO_JASYPT)) {
      Fencekv client = app.getBean(Fencekv.class);
      for (int items = 1; items <= 60; items++) {
        client.put("written/limits/items", "" + items, WriteOption.now());
        expect("" + items, refreshed(app));
      }
      expect("60", refreshed(app));
      expect(false, log.text().contains(KEEPS));
      client.put("written/limits/items", "0", WriteOption.now());
      expect("60", refreshed(app));
      has(KEEPS + "written/", log.text());
      log.reset();
      client.delete("written/limits/items");
      expect("60", refreshed(app));
      has(KEEPS + "written/", log.text());
    }
  }

  public void refreshBeforeTheApplicationIsReady() throws Exception {
    shell("fencekv put early/limits/items 1");
    try (var app = start(WithRunner.class, Life.IMPORT + "fencekv:early/", NO_JASYPT)) {
      shell("fencekv put early/limits/items 3");
      await(() -> app.getBean(Checkout.class).accepts(3));
    }
  }

  public void refreshDuringAnOutage() throws Exception {
    shell("fencekv put outage/limits/items 5");
    String layers = Life.IMPORT + "fencekv:outage/";
    String cache = "fencekv.cache-dir=outage";
    start(Life.WholeShop.class, layers, cache, NO_JASYPT).close();
    // This stands in for the same cluster, but has another address.
    System.setProperty("fencekv.addr", System.getenv("UNAVAILABLE"));
    try (var log = new Life.Output();
        var app = start(Life.WholeShop.class, layers + ",optional:fencekv:uncached/", cache,
            NO_JASYPT, "fencekv.timeout=1s", "fencekv.strict-cache=false")) {
      log.reset();
      expect("5", refreshed(app));
      has(KEEPS + "outage/", log.text());
      has("uncached/ was skipped", log.text());
      System.clearProperty("fencekv.addr");
      refreshed(app);
      has("from another fencekv.addr", log.text());
    } finally {
      System.clearProperty("fencekv.addr");
    }
  }

  public void refreshReusesTheConsumer() throws Exception {
    shell("fencekv put refreshed/limits/items 1");
    try (var app = start(Life.WholeShop.class, Life.IMPORT + "fencekv:refreshed/", NO_JASYPT)) {
      await(() -> consumers("refreshed/") > 0);
      expect("1", refreshed(app));
      expect(1, consumers("refreshed/"));
      shell("echo 'limits: {items: 2}' | fencekv apply - refreshed/ --bake 0s");
      expect("2", refreshed(app));
      shell("fencekv put refreshed/limits/items 0");
      await(() -> reports("refreshed/").toString().contains("refused"));
      expect("2", refreshed(app));
      expect(true, app.getBean(Checkout.class).accepts(2));
    }
    await(() -> consumers("refreshed/") == 0);
  }

  public void refreshKeepsToTheStages() throws Exception {
    shell("fencekv put turns/limits/items 1");
    String layers = Life.IMPORT + "fencekv:turns/";
    try (var one = start(Life.WholeShop.class, layers, PASSWORD, "fencekv.consumer=one");
        var two = start(Life.WholeShop.class, layers, PASSWORD, "fencekv.consumer=two")) {
      await(() -> consumers("turns/") > 1);
      refreshed(one);
      expect(2, consumers("turns/"));
      var rollout = CompletableFuture.supplyAsync(() -> failureOf(() -> shell(
          "echo 'limits: {items: 2}' | fencekv apply - turns/ --bake 0s --stages 1 "
              + "--check ': >turning; until [ -e turned ]; do sleep 0.1; done'")));
      await(() -> Files.exists(Path.of("turning")) || rollout.isDone());
      boolean oneIsCanary = one.getBean(Checkout.class).accepts(2);
      List<String> seen = List.of(refreshed(one), refreshed(two));
      Files.createFile(Path.of("turned"));
      expect("success", rollout.get());
      expect(oneIsCanary ? List.of("2", "1") : List.of("1", "2"), seen);
    }
  }

  public void refreshFindsANewImport() throws Exception {
    shell("fencekv put added/limits/items 4");
    Files.writeString(Path.of("added.properties"), "limits.items=1");
    try (var app = start(Life.WholeShop.class, "spring.config.name=added", NO_JASYPT)) {
      Files.writeString(Path.of("added.properties"), Life.IMPORT + "fencekv:added/");
      expect("4", refreshed(app));
      await(() -> consumers("added/") == 0);
    }
  }

  private static String refreshed(ApplicationContext app) {
    app.getBean(ContextRefresher.class).refresh();
    return app.getEnvironment().getProperty("limits.items");
  }

  private static int consumers(String layer) {
    return reports(layer).size();
  }

  private static List<String> reports(String layer) {
    try (var client = Fencekv.fromEnvironment()) {
      return client.list("rollouts/" + layer + "@consumers/").entries().values().stream()
          .map(entry -> entry.text()).toList();
    }
  }
}
