package io.fencekv.spring;

import io.fencekv.HealthCheck;
import io.fencekv.UnhealthyException;
import io.fencekv.internal.LogQueue;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.boot.availability.AvailabilityChangeEvent;
import org.springframework.boot.availability.ReadinessState;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.core.Ordered;
import org.springframework.util.ClassUtils;

/** Makes a group of Actuator or a bean the health check of the imports, until a shutdown begins. */
final class HealthGroup
    implements SmartInitializingSingleton, ApplicationListener<ApplicationEvent>, Ordered {
  private static final Log LOG = LogFactory.getLog(HealthGroup.class);
  private static final Set<String> FAILING = Set.of("DOWN", "OUT_OF_SERVICE");

  private final ApplicationContext context;
  private final FencekvProperties settings;
  private final LiveProperties live;
  private final AtomicBoolean isInspected = new AtomicBoolean();
  private volatile List<ImportedLayers> checked = List.of();

  HealthGroup(ApplicationContext context, FencekvProperties settings, LiveProperties live) {
    this.context = context;
    this.settings = settings;
    this.live = live;
  }

  @Override
  public void afterSingletonsInstantiated() {
    if (!settings.hasHealthCheck()) {
      return;
    }
    HealthCheck group = settings.groupName().map(this::checkOf).orElse(() -> true);
    HealthCheck bean = settings.checkName().map(this::beanNamed).orElse(() -> true);
    HealthCheck both = () -> group.isHealthy() && bean.isHealthy();
    checked = ApplicationImports.of(context).stream()
        .filter(layers -> layers.offerCheck(both)).toList();
  }

  @Override
  public void onApplicationEvent(ApplicationEvent event) {
    if (event.getSource() == context && beginsShutdown(event)) {
      checked.forEach(ImportedLayers::stopChecks);
    }
  }

  /** Another listener may wait for a drain. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  /** Only the publisher's stack shows why readiness changes. */
  @Override
  public boolean supportsAsyncExecution() {
    return false;
  }

  private HealthCheck beanNamed(String name) {
    if (!context.containsBean(name) || !context.isTypeMatch(name, HealthCheck.class)) {
      throw new IllegalStateException("fencekv.health-bean is \"" + name + "\", but the beans of "
          + "the type io.fencekv.HealthCheck are only "
          + List.of(context.getBeanNamesForType(HealthCheck.class)) + "\nName one, or declare it.");
    }
    return context.getBean(name, HealthCheck.class);
  }

  private HealthCheck checkOf(String group) {
    Actuator actuator = findActuator().orElseThrow(() -> new IllegalStateException(
        "fencekv.health-group needs Actuator's health endpoint\nAdd spring-boot-starter-actuator, "
            + "and leave that endpoint enabled and exposed."));
    if (!actuator.groups().contains(group)) {
      throw new IllegalStateException("fencekv.health-group is \"" + group + "\", but Actuator has "
          + "only the groups " + new TreeSet<>(actuator.groups())
          + "\nName one of them, or set management.endpoint.health.group." + group + ".include.");
    }
    return () -> {
      Reading reading = actuator.read(group);
      if (!isInspected.getAndSet(true)) {
        findFlaw(reading).ifPresent(
            flaw -> LogQueue.write(() -> LOG.warn("the health group " + group + " " + flaw)));
      }
      if (FAILING.contains(reading.status())) {
        throw new UnhealthyException("the group " + group + " is " + reading.describe());
      }
      return true;
    };
  }

  /** Returns why the group would pass with any change. */
  private Optional<String> findFlaw(Reading reading) {
    if (reading == Reading.NO_MEMBERS) {
      return Optional.of("has no indicators, so it passes with any change. Include some.");
    }
    if (!live.isUsed()) {
      return Optional.of("checks only the values of the start or the last refresh, so it passes "
          + "with any change. Let an indicator or fencekv.health-bean read LiveProperties.");
    }
    return Optional.empty();
  }

  private Optional<Actuator> findActuator() {
    if (hasClass("org.springframework.boot.health.actuate.endpoint.HealthEndpoint")) {
      return Boot4Actuator.of(context);
    }
    return hasClass("org.springframework.boot.actuate.health.HealthEndpoint")
        ? Boot3Actuator.of(context) : Optional.empty();
  }

  private static boolean hasClass(String name) {
    return ClassUtils.isPresent(name, HealthGroup.class.getClassLoader());
  }

  /**
   * A web application refuses traffic before it says that it closes. If the application itself
   * refuses traffic, that is no shutdown.
   */
  private static boolean beginsShutdown(ApplicationEvent event) {
    if (event instanceof AvailabilityChangeEvent<?> change) {
      return change.getState() == ReadinessState.REFUSING_TRAFFIC && isClosingContext();
    }
    return event instanceof ContextClosedEvent;
  }

  private static boolean isClosingContext() {
    return StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE).walk(frames ->
        frames.anyMatch(frame -> "doClose".equals(frame.getMethodName())
            && ApplicationContext.class.isAssignableFrom(frame.getDeclaringClass())));
  }

  /** The health endpoint, whose types differ between Boot 3 and 4. */
  interface Actuator {
    Set<String> groups();

    Reading read(String group);
  }

  /** The status of a group and of each member. It has no details, because they may be secret. */
  record Reading(String status, Map<String, String> members) {
    static final Reading NO_MEMBERS = new Reading("UNKNOWN", Map.of());

    String describe() {
      List<String> failing = members.keySet().stream()
          .filter(member -> FAILING.contains(members.get(member))).sorted().toList();
      return failing.isEmpty() ? status : status + " (" + String.join(", ", failing) + ")";
    }
  }
}
