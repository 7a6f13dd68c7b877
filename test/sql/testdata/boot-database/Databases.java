package boot;

import io.fencekv.Fencekv;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;

/** The guide's health check, for a database whose URL is in the store. */
final class Databases extends Cases {
  private static final String URL = System.getenv("JDBC_URL");
  private static final String NO_FLYWAY = "spring.flyway.enabled=false";

  @EnableAutoConfiguration
  static class Plain {}

  @EnableAutoConfiguration
  @Import(Checks.class)
  static class Checked {}

  public void brokenUrlIsUndone() throws Exception {
    shell(apply("checked/", URL));
    try (var app = start(Checked.class, NO_FLYWAY, "spring.config.import=fencekv:checked/",
        "fencekv.healthy-within=8s")) {
      awaitHealth(app, "checked/");
      String undone = failureOf(() -> shell(apply("checked/", URL + "x") + " --rollout"));
      has("fails its health check: the check threw org.postgresql.util.PSQLException", undone);
      has("rolled back", undone);
      expect(URL, shell("fencekv get checked/spring/datasource/url").strip());
      expect(1, app.getBean(JdbcTemplate.class).queryForObject("SELECT 1", Integer.class));
    }
  }

  public void groupThatSeesNoChangeGetsAWarning() throws Exception {
    shell(apply("blind/", URL));
    PrintStream out = System.out;
    var log = new ByteArrayOutputStream();
    System.setOut(new PrintStream(log, true, StandardCharsets.UTF_8));
    try (var app = start(Plain.class, NO_FLYWAY, "spring.config.import=fencekv:blind/",
        "fencekv.health-bean=", "fencekv.health-group=rollout",
        "management.endpoint.health.group.rollout.include=db")) {
      awaitHealth(app, "blind/");
    } finally {
      System.setOut(out);
    }
    has("the health group rollout checks only the values of the start",
        log.toString(StandardCharsets.UTF_8));
  }

  public void unknownBeanFailsTheStart() throws Exception {
    shell(apply("unknown/", URL));
    fails("only [newDatabase]", () -> start(Checked.class, NO_FLYWAY,
        "spring.config.import=fencekv:unknown/", "fencekv.health-bean=dataSource").close());
  }

  private static String apply(String layer, String url) {
    return "echo 'spring: {datasource: {url: \"" + url + "\"}}' | fencekv apply - " + layer;
  }

  private static void awaitHealth(ConfigurableApplicationContext app, String layer)
      throws InterruptedException {
    await(() -> app.getBean(Fencekv.class).list("rollouts/" + layer + "@consumers/").entries()
        .values().stream().anyMatch(report -> report.text().contains("\"healthy\"")));
  }
}
