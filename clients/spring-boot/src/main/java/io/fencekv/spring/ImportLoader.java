package io.fencekv.spring;

import java.time.Duration;
import java.util.List;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.core.env.MapPropertySource;

/** Gives Boot the current properties of an import, at the start and for each refresh. */
final class ImportLoader implements ConfigDataLoader<ImportLocation> {
  // Boot makes a loader for each refresh, so all imports of one refresh share the timeout.
  private Duration waited = Duration.ZERO;

  @Override
  public ConfigData load(ConfigDataLoaderContext context, ImportLocation location) {
    long began = System.nanoTime();
    var values = ApplicationImports.load(location, location.settings().timeout().minus(waited));
    waited = waited.plusNanos(System.nanoTime() - began);
    return new ConfigData(List.of(new MapPropertySource(location.toString(), values)));
  }
}
