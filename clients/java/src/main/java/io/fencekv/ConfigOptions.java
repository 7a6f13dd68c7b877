package io.fencekv;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Set;

/** Says what a {@link LiveConfig} follows. It is immutable, so each method returns a copy. */
public final class ConfigOptions {
  private final List<String> layers;
  private final List<String> optional;
  private final String name;
  private final Path cache; // or null
  private final boolean strictCache;
  private final boolean manualReady;
  private final long retryCheckFor; // in ms
  private final HealthOptions health;

  private ConfigOptions(List<String> layers, List<String> optional, String name, Path cache,
      boolean strictCache, boolean manualReady, long retryCheckFor, HealthOptions health) {
    this.layers = layers;
    this.optional = optional;
    this.name = name;
    this.cache = cache;
    this.strictCache = strictCache;
    this.manualReady = manualReady;
    this.retryCheckFor = retryCheckFor;
    this.health = health;
  }

  /** Names the layers, which are prefixes that end in a slash. A later one overrides the others. */
  public static ConfigOptions of(String... layers) {
    List<String> all = List.of(layers);
    if (all.isEmpty() || Set.copyOf(all).size() < all.size()) {
      throw new IllegalArgumentException("pass at least one layer, and none of them twice");
    }
    for (String layer : all) {
      if (!layer.endsWith("/")) {
        throw new IllegalArgumentException("the layer " + Json.quote(layer) + " must end in /");
      }
    }
    return new ConfigOptions(all, List.of(), "", null, true, false, 0, HealthOptions.NONE);
  }

  /** Lets some of the layers be empty. Any other empty layer is an error. */
  public ConfigOptions withOptional(String... mayBeEmpty) {
    for (String layer : mayBeEmpty) {
      if (!layers.contains(layer)) {
        throw new IllegalArgumentException(Json.quote(layer) + " is optional, but no layer");
      }
    }
    return new ConfigOptions(
        layers, List.of(mayBeEmpty), name, cache, strictCache, manualReady, retryCheckFor, health);
  }

  /** Sets what rollouts call this consumer. By default, that is its host and its process ID. */
  public ConfigOptions withName(String consumer) {
    Objects.requireNonNull(consumer, "name");
    return new ConfigOptions(
        layers, optional, consumer, cache, strictCache, manualReady, retryCheckFor, health);
  }

  /**
   * Keeps the last good document in a file, for a start during an outage. Its folder must exist.
   * The file is not encrypted, and only its owner can read it.
   */
  public ConfigOptions withCache(Path file) {
    return new ConfigOptions(layers, optional, name, file.toAbsolutePath(), strictCache,
        manualReady, retryCheckFor, health);
  }

  /**
   * Refuses a cache that was written for none of the client's endpoints, such as a copy from
   * production. That is the default.
   */
  public ConfigOptions withStrictCache() {
    return withStrictCache(true);
  }

  /** With false, the program also starts from a cache that was written for other endpoints. */
  public ConfigOptions withStrictCache(boolean strict) {
    return new ConfigOptions(
        layers, optional, name, cache, strict, manualReady, retryCheckFor, health);
  }

  /**
   * Keeps the first document on trial until {@link LiveConfig#ready}. This is for a program that
   * learns only during its startup whether the document works.
   */
  public ConfigOptions withManualReady() {
    return new ConfigOptions(
        layers, optional, name, cache, strictCache, true, retryCheckFor, health);
  }

  /**
   * Is for a check that can fail for reasons that pass, such as a database that is away. A failed
   * one is then repeated with a backoff, and rollouts see the refusal only after this time. The
   * retries continue until the document changes. The start waits that long too, unless it can use
   * the cache.
   */
  public ConfigOptions withRetryCheckFor(Duration time) {
    if (time.isNegative()) {
      throw new IllegalArgumentException("the time for retries of a check must not be negative");
    }
    return new ConfigOptions(
        layers, optional, name, cache, strictCache, manualReady, time.toMillis(), health);
  }

  /**
   * Keeps asking whether your program works, from a second after it is ready. Call
   * {@link LiveConfig#stopping} when a shutdown begins.
   */
  public ConfigOptions withHealth(HealthCheck check) {
    return new ConfigOptions(layers, optional, name, cache, strictCache, manualReady, retryCheckFor,
        health.withCheck(check));
  }

  /**
   * Sets how long the health check may fail after the start or a new value, before that is a
   * refusal. The default is a minute.
   */
  public ConfigOptions withHealthyWithin(Duration time) {
    return new ConfigOptions(layers, optional, name, cache, strictCache, manualReady, retryCheckFor,
        health.withTime(time));
  }

  List<String> layers() {
    return layers;
  }

  List<String> optional() {
    return optional;
  }

  String name() {
    return name.isEmpty() ? LockOptions.defaults().body().get("holder").toString() : name;
  }

  Path cache() {
    return cache;
  }

  boolean hasStrictCache() {
    return strictCache;
  }

  long retryCheckFor() {
    return retryCheckFor;
  }

  HealthOptions health() {
    return health;
  }

  boolean hasManualReady() {
    return manualReady;
  }
}
