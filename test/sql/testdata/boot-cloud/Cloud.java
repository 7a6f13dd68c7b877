package boot;

import io.fencekv.Fencekv;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ApplicationContext;

/** Spring Cloud's refresh, which loads all imports again. Jasypt takes part if it is there. */
final class Cloud extends Cases {
  private static final String PASSWORD = "jasypt.encryptor.password=test";
  private static final String NO_JASYPT = "spring.autoconfigure.exclude="
      + "com.ulisesbocchio.jasyptspringbootstarter.JasyptSpringBootAutoConfiguration";

  public void refreshReusesTheConsumer() throws Exception {
    shell("fencekv put refreshed/limits/items 1");
    try (var app = start(Life.WholeShop.class, Life.IMPORT + "fencekv:refreshed/", NO_JASYPT)) {
      await(() -> consumers("refreshed/") > 0);
      expect("1", refreshed(app));
      expect(1, consumers("refreshed/"));
      shell("echo 'limits: {items: 2}' | fencekv apply - refreshed/ --rollout");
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
          "echo 'limits: {items: 2}' | fencekv apply - turns/ --rollout --stages 1 "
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
