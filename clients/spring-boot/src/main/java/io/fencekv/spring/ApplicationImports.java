package io.fencekv.spring;

import java.time.Duration;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.apache.commons.logging.LogFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;

/**
 * The imports that one application owns. The Environment has only their values, because libraries
 * wrap and replace its property sources.
 */
final class ApplicationImports {
  private static final String BEAN = "fencekvImports";
  private static final ThreadLocal<ApplicationImports> STARTING = new ThreadLocal<>();
  private static final List<ApplicationImports> RUNNING = new CopyOnWriteArrayList<>();

  private final List<ImportedLayers> imports = new CopyOnWriteArrayList<>();
  private final ApplicationImports outer = STARTING.get(); // if that one's start has started this

  private ApplicationImports() {}

  /** Owns all imports that this thread loads, until {@link #endLoading}. */
  static ApplicationImports beginLoading() {
    var owner = new ApplicationImports();
    STARTING.set(owner);
    RUNNING.add(owner);
    return owner;
  }

  void endLoading() {
    if (STARTING.get() == this) {
      STARTING.set(outer);
    }
  }

  /** Returns the properties of an import. Only an application's start makes a lasting consumer. */
  static Map<String, Object> load(ImportLocation location, Duration refreshTimeout) {
    ApplicationImports owner = STARTING.get();
    if (owner != null) {
      return owner.follow(location).accepted();
    }
    return refreshRunning(location, refreshTimeout).orElseGet(() -> {
      warnOfOtherAddress(location);
      return ImportedLayers.readOnce(location);
    });
  }

  /** Includes the imports of the parents, because a context inherits their properties. */
  static List<ImportedLayers> of(ApplicationContext context) {
    Map<String, ImportedLayers> byName = new LinkedHashMap<>();
    for (var level = context; level != null; level = level.getParent()) {
      if (level.containsLocalBean(BEAN)) {
        level.getBean(BEAN, ApplicationImports.class).imports
            .forEach(layers -> byName.putIfAbsent(layers.name(), layers));
      }
    }
    return new ArrayList<>(byName.values());
  }

  void registerIn(ConfigurableApplicationContext context) {
    context.getBeanFactory().registerSingleton(BEAN, this);
  }

  List<ImportedLayers> all() {
    return imports;
  }

  void close() {
    endLoading();
    RUNNING.remove(this);
    imports.forEach(ImportedLayers::close);
  }

  private ImportedLayers follow(ImportLocation location) {
    for (ImportedLayers layers : imports) {
      if (layers.location().readsSameAs(location)) {
        return layers;
      }
    }
    ImportedLayers started = ImportedLayers.start(location);
    imports.add(started);
    return started;
  }

  /** A refresh doesn't say whose it is, so only the settings tell a JVM's applications apart. */
  private static Optional<Map<String, Object>> refreshRunning(
      ImportLocation location, Duration timeout) {
    long began = System.nanoTime();
    List<ImportedLayers> similar =
        allRunning().filter(layers -> layers.location().readsSameAs(location)).toList();
    List<ImportedLayers> exact = similar.stream()
        .filter(layers -> layers.location().settings().equals(location.settings())).toList();
    List<Map<String, Object>> values = (exact.isEmpty() ? similar : exact).stream()
        .map(layers -> layers.refresh(timeout.minusNanos(System.nanoTime() - began)))
        .distinct().toList();
    if (values.size() > 1) {
      throw new IllegalStateException("applications in this JVM have different values of "
          + location + "\nRefresh after the rollout, or give each its own fencekv.consumer.");
    }
    return values.stream().findFirst();
  }

  /** In Spring Cloud's refresh, a variable overrides the command line. At the start, it doesn't. */
  private static void warnOfOtherAddress(ImportLocation location) {
    if (location.isEnabled() && allRunning().map(ImportedLayers::location).anyMatch(
        started -> started.isEnabled() && started.equals(location))) {
      LogFactory.getLog(ApplicationImports.class).warn("the refresh reads " + location
          + " from another fencekv.addr than the start did, and nothing checks those values\n"
          + "Set the address in one place only, and restart after you change it.");
    }
  }

  private static Stream<ImportedLayers> allRunning() {
    return RUNNING.stream().flatMap(owner -> owner.imports.stream());
  }
}
