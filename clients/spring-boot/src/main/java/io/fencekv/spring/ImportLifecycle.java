package io.fencekv.spring;

import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.context.event.ApplicationContextInitializedEvent;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.boot.context.event.ApplicationFailedEvent;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.boot.context.event.ApplicationStartingEvent;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;

/** Tells the followers of one application when it has started, failed or stopped. */
final class ImportLifecycle implements ApplicationListener<ApplicationEvent> {
  private static final Log LOG = LogFactory.getLog(ImportLifecycle.class);

  private volatile ApplicationImports imports; // null before the start
  private volatile ApplicationContext context; // its children's events arrive here, too

  @Override
  public void onApplicationEvent(ApplicationEvent event) {
    if (event instanceof ApplicationStartingEvent) {
      imports = ApplicationImports.beginLoading();
      context = null;
    } else if (imports == null) {
      return;
    } else if (event instanceof ApplicationEnvironmentPreparedEvent prepared) {
      imports.endLoading();
      checkImports(Binder.get(prepared.getEnvironment()));
    } else if (event instanceof ApplicationContextInitializedEvent initialized) {
      context = initialized.getApplicationContext();
      imports.registerIn(initialized.getApplicationContext());
    } else if (event instanceof ApplicationReadyEvent ready
        && ready.getApplicationContext() == context) {
      imports.all().forEach(layers -> layers.markReady(ready.getApplicationContext()));
    } else if (endsApplication(event) && !isJvmEnding()) {
      imports.close();
    }
  }

  /** Boot reads a profile's file after the imports of application.yaml. */
  private void checkImports(Binder binder) {
    boolean enabled = Switch.isOn(binder);
    for (ImportedLayers layers : imports.all()) {
      if (layers.location().isEnabled() != enabled) {
        throw setTooLate("fencekv.enabled", layers);
      }
      if (enabled) {
        checkSettings(layers, FencekvProperties.from(binder));
        layers.logStart(LOG);
      }
    }
    if (!enabled) {
      LOG.warn("fencekv.enabled is false, so nothing is imported, no job or table is fenced, and "
          + "the Fencekv bean is closed");
    }
  }

  private static void checkSettings(ImportedLayers layers, FencekvProperties meant) {
    FencekvProperties used = layers.location().settings();
    if (!used.addr().equals(meant.addr()) || !used.cacheFolder().equals(meant.cacheFolder())) {
      throw setTooLate("fencekv.addr or fencekv.cache-dir", layers);
    }
    if (!used.strictCache().equals(meant.strictCache())) {
      throw setTooLate("fencekv.strict-cache", layers);
    }
    if (!used.groupName().equals(meant.groupName())) {
      throw setTooLate("fencekv.health-group", layers);
    }
    if (!used.checkName().equals(meant.checkName())) {
      throw setTooLate("fencekv.health-bean", layers);
    }
    if (!used.healthyWithin().equals(meant.healthyWithin())) {
      throw setTooLate("fencekv.healthy-within", layers);
    }
  }

  private static IllegalStateException setTooLate(String setting, ImportedLayers layers) {
    return new IllegalStateException(setting + " was set only after " + layers.name()
        + " had been read\nSet it in the file that has spring.config.import, in the environment, "
        + "or in a test's properties.");
  }

  private boolean endsApplication(ApplicationEvent event) {
    if (event instanceof ApplicationFailedEvent failed) {
      return context == null || failed.getApplicationContext() == context;
    }
    return event instanceof ContextClosedEvent && event.getSource() == context;
  }

  /** Boot's hook also closes the context after a crash. The follower's hook can tell them apart. */
  private static boolean isJvmEnding() {
    try {
      Runtime.getRuntime().removeShutdownHook(new Thread());
      return false;
    } catch (IllegalStateException e) {
      return true;
    }
  }
}
