package io.fencekv.spring;

import io.fencekv.ConfigOptions;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataResource;
import org.springframework.boot.context.properties.bind.Binder;

/** A location such as "fencekv:base/;optional:shop/", and the settings for reading it. */
final class ImportLocation extends ConfigDataResource {
  static final String PREFIX = "fencekv:";
  private static final String OPTIONAL = ConfigDataLocation.OPTIONAL_PREFIX;

  private final ConfigDataLocation location;
  private final boolean enabled;
  private final FencekvProperties settings;
  private final Optional<BundleContext> tls;

  ImportLocation(ConfigDataLocation location, Binder binder) {
    super(location.isOptional());
    this.location = location;
    this.enabled = Switch.isOn(binder);
    this.settings = FencekvProperties.from(enabled ? binder : new Binder());
    this.tls = settings.bundleName().map(name -> BundleContext.of(name, binder));
  }

  boolean isEnabled() {
    return enabled;
  }

  boolean readsSameAs(ImportLocation other) {
    return equals(other) && enabled == other.enabled
        && settings.addr().equals(other.settings.addr());
  }

  boolean mayBeMissing() {
    return location.isOptional();
  }

  FencekvProperties settings() {
    return settings;
  }

  Optional<BundleContext> tls() {
    return tls;
  }

  ConfigOptions options() {
    String[] optional = parts().filter(part -> part.startsWith(OPTIONAL) || mayBeMissing())
        .map(ImportLocation::layerOf).toArray(String[]::new);
    return ConfigOptions.of(layers()).withManualReady().withOptional(optional)
        .withName(settings.consumer());
  }

  ConfigOptions withCache(ConfigOptions options) {
    UUID name = UUID.nameUUIDFromBytes(String.join(";", layers()).getBytes(StandardCharsets.UTF_8));
    ConfigOptions cached = settings.cacheFolder()
        .map(folder -> options.withCache(folder.resolve(name + ".json"))).orElse(options);
    return cached.withStrictCache(settings.strictCache());
  }

  /** Returns what has gone wrong, because logging is still off. */
  Optional<String> makeCacheFolder() {
    try {
      Optional<Path> folder = settings.cacheFolder();
      if (folder.isPresent()) {
        Files.createDirectories(folder.get());
      }
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of("fencekv.cache-dir can't be made, so the application won't start during "
          + "an outage: " + e);
    }
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof ImportLocation that && location.equals(that.location);
  }

  @Override
  public int hashCode() {
    return location.hashCode();
  }

  @Override
  public String toString() {
    return location.getValue();
  }

  private String[] layers() {
    return parts().map(ImportLocation::layerOf).toArray(String[]::new);
  }

  private Stream<String> parts() {
    return Stream.of(location.getNonPrefixedValue(PREFIX).strip().split("\\s*;\\s*"));
  }

  private static String layerOf(String part) {
    return part.startsWith(OPTIONAL) ? part.substring(OPTIONAL.length()) : part;
  }
}
