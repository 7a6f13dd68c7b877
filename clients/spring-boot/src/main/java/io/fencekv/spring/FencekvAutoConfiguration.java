package io.fencekv.spring;

import io.fencekv.Fencekv;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.ssl.SslBundles;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.env.Environment;

/** Declares the starter's beans. */
@AutoConfiguration
@Conditional(Switch.On.class)
@EnableConfigurationProperties(FencekvProperties.class)
@Import({Boot3Health.class, Boot4Health.class})
public final class FencekvAutoConfiguration {
  @Bean(destroyMethod = "")
  @ConditionalOnMissingBean
  Fencekv fencekvClient(
      FencekvProperties settings, ObjectProvider<SslBundles> bundles, ClientLife life) {
    return life.own(settings.newClient(
        settings.bundleName().map(name -> BundleContext.of(name, bundles.getObject()))));
  }

  @Bean
  static ClientLife fencekvClientLife(Environment environment) {
    return new ClientLife(FencekvProperties.from(Binder.get(environment)).timeout());
  }

  @Bean
  @Lazy(false) // it checks changes even if nobody asks for live values
  LiveProperties fencekvLiveProperties(ConfigurableApplicationContext context) {
    return new LiveProperties(context);
  }

  @Bean
  @Lazy(false) // an unknown group or bean must fail the start
  HealthGroup fencekvHealthGroup(
      ConfigurableApplicationContext context, FencekvProperties settings, LiveProperties live) {
    return new HealthGroup(context, settings, live);
  }

  @Bean
  static Fencing fencekvFencing(Environment environment, ConfigurableListableBeanFactory beans) {
    return new Fencing(FencekvProperties.strictlyFrom(Binder.get(environment)), beans);
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(LockProvider.class)
  static class ShedLock {
    @Bean
    @Lazy
    JobLocks fencekvJobLocks(
        Fencekv client, FencekvProperties settings, Fencing fencing, ClientLife life) {
      return newLocks(client, settings, fencing, life);
    }

    @Bean
    @ConditionalOnMissingBean(LockProvider.class)
    LockProvider fencekvLockProvider(
        Fencekv client, FencekvProperties settings, Fencing fencing, ClientLife life) {
      return newLocks(client, settings, fencing, life).provider();
    }

    @Bean
    static OwnProviders fencekvLockProviderCheck(
        Environment environment, ConfigurableListableBeanFactory beans) {
      var settings = FencekvProperties.from(Binder.get(environment));
      return new OwnProviders(settings, new Beans(beans, true));
    }

    private static JobLocks newLocks(
        Fencekv client, FencekvProperties settings, Fencing fencing, ClientLife life) {
      var provider = new FencekvLockProvider(client, settings, fencing.gaps(), life);
      return new JobLocks(settings.shedlockKeepAlive() ? provider.keptAlive() : provider,
          settings.shedlockPrefix());
    }
  }
}
