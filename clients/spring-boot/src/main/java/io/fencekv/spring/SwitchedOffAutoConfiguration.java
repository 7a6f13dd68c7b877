package io.fencekv.spring;

import io.fencekv.Fencekv;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigureOrder;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.core.Ordered;

/** Declares the beans that an application injects, so that it also starts without the starter. */
@AutoConfiguration
@AutoConfigureOrder(Ordered.LOWEST_PRECEDENCE) // a library's beans replace these, too
@Conditional(Switch.Off.class)
final class SwitchedOffAutoConfiguration {
  @Bean
  @ConditionalOnMissingBean
  Fencekv fencekvClient() {
    Fencekv client = Fencekv.builder().build();
    client.close();
    return client;
  }

  @Bean
  LiveProperties fencekvLiveProperties(ConfigurableApplicationContext context) {
    return new LiveProperties(context);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LockProvider.class)
  @Conditional(Switch.Off.class)
  static class ShedLock {
    @Bean
    JobLocks fencekvJobLocks() {
      return new JobLocks(fencekvLockProvider(), "");
    }

    /** Granting each lock would run a job on all instances, and denying it would hide why. */
    @Bean
    @ConditionalOnMissingBean
    LockProvider fencekvLockProvider() {
      return times -> {
        throw new IllegalStateException("the job " + times.getName() + " has not started, because "
            + "fencekv.enabled is false\nTo run it without fencing, declare a LockProvider bean.");
      };
    }
  }
}
