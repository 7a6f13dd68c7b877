package io.fencekv.spring;

import io.fencekv.ConfigOptions;
import io.fencekv.Fencekv;
import io.fencekv.FencekvException;
import io.fencekv.HealthCheck;
import io.fencekv.LiveConfig;
import io.fencekv.UnavailableException;
import io.fencekv.UnhealthyException;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ConfigurableApplicationContext;

/** One import of a running application, with its client and its follower. */
final class ImportedLayers {
  private static final Log LOG = LogFactory.getLog(ImportedLayers.class);

  private final ImportLocation location;
  private final Fencekv client;
  private final Optional<LiveConfig<Map<String, Object>>> follower;
  private final Optional<String> folderProblem;
  private final Map<String, Object> first;
  private final AtomicReference<Map<String, Object>> accepted;
  private final AtomicReference<HealthCheck> check = new AtomicReference<>(); // set by a bean

  private ImportedLayers(ImportLocation location, ConfigOptions options) {
    this.location = location;
    ConfigOptions checked = withHealth(options);
    this.folderProblem = location.makeCacheFolder();
    this.client = location.settings().newClient(location.tls());
    this.follower = location.isEnabled() ? startFollower(checked) : Optional.empty();
    this.first = follower.map(LiveConfig::get).orElse(Map.of());
    this.accepted = new AtomicReference<>(first);
  }

  static ImportedLayers start(ImportLocation location) {
    return new ImportedLayers(location, location.withCache(location.options()));
  }

  /**
   * Reads an import that no application owns, such as one that a refresh has found for the first
   * time. Nothing checks its values, so it doesn't write the cache.
   */
  static Map<String, Object> readOnce(ImportLocation location) {
    if (!location.isEnabled()) {
      return Map.of();
    }
    try (Fencekv client = location.settings().newClient(location.tls())) {
      LiveConfig<Map<String, Object>> brief = client.config(location.options(), FlatProperties::of);
      brief.ready(); // or rollouts would take its end for a crash
      return brief.get();
    } catch (FencekvException e) {
      ImportedLayers cached = start(location);
      cached.close();
      return cached.first;
    }
  }

  /** Is also the name of the property source. */
  String name() {
    return location.toString();
  }

  ImportLocation location() {
    return location;
  }

  /** Returns nothing if the import was skipped. */
  Optional<LiveConfig<Map<String, Object>>> follower() {
    return follower;
  }

  Map<String, Object> first() {
    return first;
  }

  /** The follower's own value also shows a change that the checks have yet to refuse. */
  Map<String, Object> accepted() {
    return accepted.get();
  }

  /** Returns the accepted values, once the follower has checked what the store has now. */
  Map<String, Object> refresh(Duration timeout) {
    if (follower.isEmpty() && location.isEnabled()) {
      logStart(LOG);
    }
    Map<String, Object> before = accepted();
    try {
      // Once the application is ready, the listener has already set these values, or newer ones.
      follower.ifPresent(live -> accepted.compareAndSet(before, live.refresh(timeout)));
    } catch (FencekvException e) {
      LOG.warn("the refresh keeps the last good values of " + name() + ": " + e.getMessage());
    }
    return accepted();
  }

  Optional<String> problem() {
    if (follower.isEmpty()) {
      return Optional.of("skipped, because the cluster was unavailable. Restart to read it");
    }
    return follower.get().problem().map(Throwable::getMessage);
  }

  /** Logging was still off when the follower said so. */
  void logStart(Log log) {
    folderProblem.ifPresent(log::warn);
    problem().ifPresent(problem ->
        log.warn(name() + (follower.isPresent() ? " comes from the cache: " : " was ") + problem));
  }

  /** All beans exist now, so this listener comes after their checks. */
  void markReady(ConfigurableApplicationContext context) {
    location.tls()
        .ifPresent(tls -> context.getBeanProvider(SslBundles.class).ifAvailable(tls::follow));
    var hidden = new HiddenProperties(name(), context.getEnvironment());
    follower.ifPresent(live -> {
      live.subscribe(next -> {
        accepted.set(next);
        hidden.warnOfChanges(next);
      });
      live.ready();
    });
  }

  /** Reports whether it has taken the check. A parent context's own check comes first. */
  boolean offerCheck(HealthCheck offered) {
    return check.compareAndSet(null, offered);
  }

  void stopChecks() {
    follower.ifPresent(LiveConfig::stopping);
  }

  void close() {
    client.close();
  }

  private ConfigOptions withHealth(ConfigOptions options) {
    FencekvProperties settings = location.settings();
    return !settings.hasHealthCheck() ? options
        : options.withHealth(this::isHealthy).withHealthyWithin(settings.healthyWithin());
  }

  private boolean isHealthy() throws Exception {
    if (check.get() == null) { // a test of one slice of the application must still start
      String name = location.settings().groupName().isPresent() ? "health-group" : "health-bean";
      throw new UnhealthyException("fencekv." + name + " needs the starter's auto-configuration");
    }
    return check.get().isHealthy();
  }

  private Optional<LiveConfig<Map<String, Object>>> startFollower(ConfigOptions options) {
    try {
      return Optional.of(client.config(options, FlatProperties::of));
    } catch (FencekvException e) {
      client.close();
      if (location.mayBeMissing() && e instanceof UnavailableException) {
        return Optional.empty();
      }
      throw new IllegalStateException(explain(e), e);
    }
  }

  private String explain(FencekvException failure) {
    String cache = Stream.concat(folderProblem.stream(),
            Stream.of(failure.getSuppressed()).map(Throwable::getMessage))
        .map(problem -> "\n" + problem).collect(Collectors.joining());
    return "can't import " + location
        + (cache.isEmpty() ? ", and fencekv.cache-dir has no copy: " : ": ")
        + failure.getMessage() + cache + "\nRun tests with fencekv dev --load FILE=PREFIX/ -- "
        + "COMMAND. If a test needs no cluster, set fencekv.enabled=false in its properties. "
        + "A profile's own file is read too late for that.";
  }
}
