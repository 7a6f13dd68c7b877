package io.fencekv.spring;

import java.util.List;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.core.env.MapPropertySource;

/** Gives Boot the current properties of an import, at the start and for each refresh. */
final class ImportLoader implements ConfigDataLoader<ImportLocation> {
  @Override
  public ConfigData load(ConfigDataLoaderContext context, ImportLocation location) {
    return new ConfigData(
        List.of(new MapPropertySource(location.toString(), ApplicationImports.load(location))));
  }
}
