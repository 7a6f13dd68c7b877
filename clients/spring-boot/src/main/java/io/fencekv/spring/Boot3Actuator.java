package io.fencekv.spring;

import java.util.HashMap;
import java.util.Optional;
import java.util.Set;
import org.springframework.boot.actuate.health.CompositeHealth;
import org.springframework.boot.actuate.health.HealthComponent;
import org.springframework.boot.actuate.health.HealthEndpoint;
import org.springframework.boot.actuate.health.HealthEndpointGroups;
import org.springframework.context.ApplicationContext;

/** Reads health groups with the types of Boot 3. */
record Boot3Actuator(HealthEndpoint endpoint, Set<String> groups) implements HealthGroup.Actuator {
  static Optional<HealthGroup.Actuator> of(ApplicationContext context) {
    return Optional.ofNullable(context.getBeanProvider(HealthEndpoint.class).getIfAvailable())
        .map(found ->
            new Boot3Actuator(found, context.getBean(HealthEndpointGroups.class).getNames()));
  }

  @Override
  public HealthGroup.Reading read(String group) {
    HealthComponent health = endpoint.healthForPath(group);
    if (health == null) {
      return HealthGroup.Reading.NO_MEMBERS;
    }
    var members = new HashMap<String, String>();
    if (health instanceof CompositeHealth all && all.getComponents() != null) {
      all.getComponents().forEach((name, one) -> members.put(name, one.getStatus().getCode()));
    }
    return new HealthGroup.Reading(health.getStatus().getCode(), members);
  }
}
