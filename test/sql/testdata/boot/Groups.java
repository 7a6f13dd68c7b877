package boot;

import io.fencekv.Fencekv;
import io.fencekv.spring.LiveProperties;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.availability.ApplicationAvailability;
import org.springframework.boot.availability.ApplicationAvailabilityBean;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.AvailabilityState;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;

/** A health group as the health check. It runs without the libraries for databases. */
@SuppressWarnings("try")
final class Groups extends Cases {
  private static final String PROBES = "management.endpoint.health.probes.enabled=true";

  @EnableAutoConfiguration
  static class Application {
    /** Actuator's own indicator reads this, so one class serves Boot 3 and 4. */
    @Bean
    ApplicationAvailability availability(LiveProperties live) {
      Supplier<Limits> limits = live.of(Limits.class);
      return new ApplicationAvailabilityBean() {
        @Override
        public <S extends AvailabilityState> S getState(Class<S> type) {
          boolean broken = type == ReadinessState.class && limits.get().items() == 13;
          return broken ? type.cast(ReadinessState.REFUSING_TRAFFIC) : super.getState(type);
        }
      };
    }
  }

  public void badValueIsUndoneAndShutdownEndsTheChecks() throws Exception {
    shell("fencekv put groups/limits/items 1");
    var checksInDrain = new CompletableFuture<Boolean>();
    try (var app = startWith("groups/", "readiness", "fencekv.healthy-within=4s",
        "spring.main.web-application-type=servlet", "server.address=127.0.0.1", "server.port=0")) {
      Fencekv kv = app.getBean(Fencekv.class);
      await(() -> kv.list("rollouts/groups/@consumers/").entries().values().stream()
          .anyMatch(report -> report.text().contains("\"healthy\"")));
      // This is no shutdown, so the checks must continue.
      AvailabilityChangeEvent.publish(app, ReadinessState.REFUSING_TRAFFIC);
      AvailabilityChangeEvent.publish(app, ReadinessState.ACCEPTING_TRAFFIC);

      String undone = failureOf(() ->
          shell("echo 'limits: {items: 13}' | fencekv apply - groups/ --rollout"));
      has("fails its health check: the group readiness is OUT_OF_SERVICE (readinessState)", undone);
      has("rolled back", undone);
      expect("1", shell("fencekv get groups/limits/items").strip());

      app.addApplicationListener(event -> {
        if (event instanceof AvailabilityChangeEvent<?>) { // the first sign of the shutdown
          checksInDrain.complete(checksContinue());
        }
      });
    }
    expect(false, checksInDrain.getNow(true));
  }

  public void unknownGroupFailsTheStart() throws Exception {
    shell("fencekv put unknown/limits/items 1");
    // Ping is an indicator, which the endpoint would find under the same path.
    fails("only the groups [liveness, readiness]", () -> startWith("unknown/", "ping").close());
  }

  private static ConfigurableApplicationContext startWith(
      String layer, String group, String... more) {
    var settings = new ArrayList<>(List.of(more));
    settings.addAll(List.of(
        PROBES, "spring.config.import=fencekv:" + layer, "fencekv.health-group=" + group));
    return start(Application.class, settings.toArray(String[]::new));
  }

  /** Reports whether the thread of the checks outlasts a long drain. */
  private static boolean checksContinue() {
    return !"success".equals(failureOf(() -> {
      for (Thread thread : Thread.getAllStackTraces().keySet()) {
        if ("fencekv health".equals(thread.getName())) {
          thread.join(30_000);
          if (thread.isAlive()) {
            throw new IllegalStateException("the checks continue");
          }
        }
      }
    }));
  }
}
