package io.fencekv.spring;

import io.fencekv.Fencekv;
import java.util.Map;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBooleanProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The health indicator, with the types of Boot 4. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(name = "org.springframework.boot.health.contributor.HealthIndicator")
@ConditionalOnBooleanProperty(name = "management.health.fencekv.enabled", matchIfMissing = true)
class Boot4Health {
  @Bean
  @ConditionalOnMissingBean(name = "fencekvHealthIndicator")
  HealthIndicator fencekvHealthIndicator(Fencekv client, ApplicationContext context) {
    var probe = new HealthProbe(client, context);
    return () -> {
      Map<String, String> problems = probe.problems();
      return Health.status(HealthProbe.statusOf(problems)).withDetails(problems).build();
    };
  }
}
