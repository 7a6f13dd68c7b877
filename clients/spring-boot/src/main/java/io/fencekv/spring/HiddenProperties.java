package io.fencekv.spring;

import io.fencekv.internal.LogQueue;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.PropertySource;

/** Warns of stored values that have no effect, because a source of a higher rank sets them too. */
final class HiddenProperties {
  private static final Log LOG = LogFactory.getLog(HiddenProperties.class);

  private final String importName;
  private final ConfigurableEnvironment environment;
  private Map<String, Object> previous = Map.of(); // one thread at a time uses it

  HiddenProperties(String importName, ConfigurableEnvironment environment) {
    this.importName = importName;
    this.environment = environment;
  }

  /** At the first call, all properties count as changed. */
  void warnOfChanges(Map<String, Object> stored) {
    Set<ConfigurationPropertyName> changed = new LinkedHashSet<>();
    stored.forEach((name, value) -> {
      if (!value.equals(previous.get(name))) {
        changed.add(withoutIndex(ConfigurationPropertyName.adapt(name, '.')));
      }
    });
    previous = stored;
    for (PropertySource<?> source : higherSources()) {
      ConfigurationPropertySource relaxed = ConfigurationPropertySource.from(source);
      if (relaxed == null) { // Boot's view of all others
        continue;
      }
      List<ConfigurationPropertyName> hidden = changed.stream()
          .filter(name -> sets(relaxed, name)).toList();
      if (!hidden.isEmpty()) {
        String warning = "the values of " + hidden + " in " + importName + " have no effect, "
            + "because " + source.getName() + " sets them too. Remove them from one of the two";
        LogQueue.write(() -> LOG.warn(warning));
        hidden.forEach(changed::remove);
      }
    }
  }

  /** Leaves out other imports from fencekv, which override like layers. */
  private List<PropertySource<?>> higherSources() {
    List<PropertySource<?>> higher = new ArrayList<>();
    for (PropertySource<?> source : environment.getPropertySources()) {
      if (source.getName().equals(importName)) {
        return higher;
      }
      if (!source.getName().startsWith(ImportLocation.PREFIX)) {
        higher.add(source);
      }
    }
    return List.of();
  }

  /** Boot takes a whole list from one source. */
  private static ConfigurationPropertyName withoutIndex(ConfigurationPropertyName name) {
    for (int i = 1; i < name.getNumberOfElements(); i++) {
      if (name.isNumericIndex(i)) {
        return name.chop(i);
      }
    }
    return name;
  }

  private static boolean sets(ConfigurationPropertySource source, ConfigurationPropertyName name) {
    try {
      ConfigurationPropertyName firstItem = name.append("[0]");
      return source.getConfigurationProperty(name) != null
          || source.getConfigurationProperty(firstItem) != null
          || source.containsDescendantOf(firstItem) == ConfigurationPropertyState.PRESENT;
    } catch (RuntimeException e) { // as from a decryption. A warning must not refuse a change
      return false;
    }
  }
}
