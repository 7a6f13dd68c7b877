package io.fencekv.spring;

import io.fencekv.Lease;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.aopalliance.intercept.MethodInvocation;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;

/**
 * Checks the application's own lock providers. If one didn't take the starter's lock, its jobs
 * would seem fenced, but have no token.
 */
final class OwnProviders implements BeanPostProcessor, PriorityOrdered, SmartInitializingSingleton {
  private static final String OURS = "fencekvLockProvider";
  private static final String JOB_LOCKS = "fencekvJobLocks"; // lazy, so it exists only if used

  private final FencekvProperties settings;
  private final Beans beans;
  private final Set<String> guarded = ConcurrentHashMap.newKeySet();

  OwnProviders(FencekvProperties settings, Beans beans) {
    this.settings = settings;
    this.beans = beans;
  }

  @Override
  public int getOrder() {
    return LOWEST_PRECEDENCE;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (!(bean instanceof LockProvider) || name.equals(OURS) || !fencesJobs()) {
      return bean;
    }
    Optional<Object> proxy = Proxies.of(bean, beans.declaredType(name), this::checkLock);
    proxy.ifPresent(made -> guarded.add(name));
    return proxy.orElse(bean);
  }

  @Override
  public void afterSingletonsInstantiated() {
    for (String name :
        BeanFactoryUtils.beanNamesForTypeIncludingAncestors(beans.factory(), LockProvider.class)) {
      if (!settings.fencedLocks().isEmpty() && !name.equals(OURS)) {
        checkProvider(name);
      }
    }
  }

  private void checkProvider(String name) {
    if (!fencesJobs()) {
      LogFactory.getLog(FencekvLockProvider.class)
          .warn("no job of ShedLock is fenced, because the application has its own LockProvider");
      return;
    }
    beans.of(LockProvider.class); // creates the lazy ones
    if (!beans.factory().containsSingleton(JOB_LOCKS)) {
      throw new IllegalStateException("fencekv.fenced-locks has jobs under "
          + settings.shedlockPrefix() + ", but another LockProvider locks them\nRemove that bean, "
          + "or build it from the bean io.fencekv.spring.JobLocks.");
    }
    if (!guarded.contains(name)) {
      throw new IllegalStateException("the starter can't check the LockProvider " + name
          + "\nDeclare it in this context, with a @Bean method that returns LockProvider.");
    }
  }

  private Object checkLock(MethodInvocation call) throws Throwable {
    Object result = call.proceed();
    Object[] arguments = call.getArguments();
    if (arguments.length == 1 && arguments[0] instanceof LockConfiguration times
        && result instanceof Optional<?> taken && taken.orElse(null) instanceof SimpleLock lock) {
      checkLease(times.getName(), lock);
    }
    return result;
  }

  private void checkLease(String job, SimpleLock lock) {
    String resource = settings.shedlockPrefix() + job;
    if (!settings.isFenced(resource)
        || Lease.current().stream().anyMatch(lease -> lease.resource().equals(resource))) {
      return;
    }
    lock.unlock();
    throw new IllegalStateException("the fenced job " + job + " has not started, because its "
        + "LockProvider has not taken the lock " + resource + "\nLet it call JobLocks.provider() "
        + "with the same name, in the job's thread.");
  }

  private boolean fencesJobs() {
    String prefix = settings.shedlockPrefix();
    return settings.isFenced(prefix)
        || settings.fencedLocks().stream().anyMatch(lock -> lock.startsWith(prefix));
  }
}
