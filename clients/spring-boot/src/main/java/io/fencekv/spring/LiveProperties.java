package io.fencekv.spring;

import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.util.ClassUtils;
import org.springframework.validation.annotation.Validated;

/**
 * Supplies configuration that follows the imports from fencekv. Beans and the Environment keep the
 * values that they had at the start. Any thread may use it.
 */
public final class LiveProperties {
  private final ConfigurableApplicationContext context;
  private final PropertiesBinder binder;

  private final ReentrantLock lock = new ReentrantLock(); // guards changes of the rest
  private Map<String, Map<String, Object>> changed = Map.of(); // by the name of the import
  private volatile Map<Class<?>, Object> values = Map.of();

  LiveProperties(ConfigurableApplicationContext context) {
    this.context = context;
    this.binder = new PropertiesBinder(context);
    for (ImportedLayers layers : ApplicationImports.of(context)) {
      layers.follower().ifPresent(follower -> follower.subscribe(next -> replace(layers, next)));
    }
  }

  /**
   * Returns the supplier of a record that has {@code @ConfigurationProperties}. It never waits or
   * fails. From now on, a change is refused unless Boot can bind and validate the record.
   *
   * @throws IllegalArgumentException if the current properties don't fit
   */
  public <T extends Record> Supplier<T> of(Class<T> type) {
    lock.lock();
    try {
      var more = new HashMap<>(values);
      more.computeIfAbsent(type, unused -> binder.bind(type, changed));
      values = more;
    } finally {
      lock.unlock();
    }
    return () -> type.cast(values.get(type));
  }

  /** Reports whether anybody has asked for live values. */
  boolean isUsed() {
    return !values.isEmpty();
  }

  /** Replaces all values at once, or throws and keeps them. */
  private void replace(ImportedLayers layers, Map<String, Object> properties) {
    lock.lock();
    try {
      if (properties.equals(changed.getOrDefault(layers.name(), layers.first()))) {
        return;
      }
      var next = new HashMap<>(changed);
      next.put(layers.name(), properties);
      var bound = new HashMap<>(values);
      bound.replaceAll((type, old) -> binder.bind(type, next));
      checkNextStart(next);
      changed = next;
      values = bound;
    } finally {
      lock.unlock();
    }
  }

  /** A change that only the next start reads would pass its rollout, and spoil the cache. */
  private void checkNextStart(Map<String, Map<String, Object>> next) {
    ConfigurableListableBeanFactory beans = context.getBeanFactory();
    for (String name : beans.getBeanNamesForAnnotation(ConfigurationProperties.class)) {
      Class<?> type = ClassUtils.getUserClass(
          Objects.requireNonNullElse(beans.getType(name), Object.class));
      if (!isPlainData(type)) {
        continue;
      }
      try {
        binder.bind(type, next);
      } catch (IllegalArgumentException e) {
        if (bindsAsAtStart(type)) {
          throw e;
        }
      }
    }
  }

  /** Other beans may do real work in their constructors and setters. */
  private static boolean isPlainData(Class<?> type) {
    return type.isRecord() || type.isAnnotationPresent(Validated.class)
        || type.getName().startsWith("org.springframework.boot.");
  }

  /** If not, the bean needs more than properties, and its failure says nothing about a change. */
  private boolean bindsAsAtStart(Class<?> type) {
    try {
      binder.bind(type, Map.of());
      return true;
    } catch (IllegalArgumentException e) {
      return false;
    }
  }
}
