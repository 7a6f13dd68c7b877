package io.fencekv.spring;

import io.fencekv.Fencekv;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.springframework.context.ApplicationContext;

/** Finds the problems of the client and of the imports, without holding up a health check. */
final class HealthProbe {
  private static final long TIMEOUT_MILLIS = 800; // Kubernetes gives a probe one second

  private final Fencekv client;
  private final List<ImportedLayers> imports;

  // Guarded by this.
  private CompletableFuture<Optional<String>> ping;
  private Thread pinger; // with a full heap, it can end without completing the ping

  HealthProbe(Fencekv client, ApplicationContext context) {
    this.client = client;
    this.imports = ApplicationImports.of(context);
  }

  /** Isn't DOWN, because an outage of the store would then take all instances out of service. */
  static String statusOf(Map<String, String> problems) {
    return problems.isEmpty() ? "UP" : "DEGRADED";
  }

  Map<String, String> problems() {
    Map<String, String> problems = new LinkedHashMap<>();
    Optional<String> slow = Optional.of("no response within " + TIMEOUT_MILLIS + " ms");
    sharedPing().copy().completeOnTimeout(slow, TIMEOUT_MILLIS, TimeUnit.MILLISECONDS).join()
        .ifPresent(problem -> problems.put("cluster", problem));
    for (ImportedLayers layers : imports) {
      layers.problem().ifPresent(problem -> problems.put(layers.name(), problem));
    }
    return problems;
  }

  private synchronized CompletableFuture<Optional<String>> sharedPing() {
    if (ping == null || ping.isDone() || !pinger.isAlive()) {
      ping = CompletableFuture.runAsync(client::ping, this::startPinger).handle((unused, failure) ->
          Optional.ofNullable(failure).map(wrapper -> wrapper.getCause().toString()));
    }
    return ping;
  }

  private void startPinger(Runnable task) {
    pinger = Daemons.newThread(task);
    pinger.start();
  }
}
