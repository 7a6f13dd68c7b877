package io.fencekv.spring;

import io.fencekv.Fencekv;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AbstractPointcutAdvisor;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.PriorityOrdered;

/**
 * Adapts the application's beans to fencekv.fenced-locks, and reports the gaps that remain. Without
 * such locks, it does nothing.
 */
final class Fencing implements BeanPostProcessor, PriorityOrdered, SmartInitializingSingleton {
  private static final String SHEDLOCK = "net.javacrumbs.shedlock.";

  private final FencekvProperties settings;
  private final Gaps gaps;
  private final JobNames jobs;
  private final PoolBeans pools;
  private final ExecutorBeans executors;
  private volatile boolean started; // later beans are checked one by one

  Fencing(FencekvProperties settings, ConfigurableListableBeanFactory factory) {
    var beans = new Beans(factory, settings.strictFencing());
    this.settings = settings;
    this.gaps = new Gaps(settings.strictFencing());
    this.jobs = new JobNames(settings, beans);
    this.pools = new PoolBeans(settings, beans);
    this.executors = new ExecutorBeans(settings, beans);
  }

  Gaps gaps() {
    return gaps;
  }

  /** Comes before others that wrap the pool, because a lease in MySQL copies the pool itself. */
  @Override
  public int getOrder() {
    return HIGHEST_PRECEDENCE;
  }

  @Override
  public Object postProcessAfterInitialization(Object bean, String name) {
    if (settings.fencedLocks().isEmpty()) {
      return bean;
    }
    boolean late = started && !ScopedProxyUtils.isScopedTarget(name);
    if (bean instanceof DataSource pool) {
      Object adapted = pools.adapt(pool, name);
      gaps.report(late ? pools.gapsOf(pool, name) : List.of());
      return adapted;
    }
    if (bean instanceof Executor executor && !ScopedProxyUtils.isScopedTarget(name)) {
      Object adapted = executors.adapt(executor, name);
      gaps.report(late ? executors.gapsOf(executor, name) : List.of());
      return adapted;
    }
    executors.adaptAsync(bean);
    if (bean instanceof Fencekv client) {
      client.beforeLock(new TransactionCheck(settings));
      client.beforeLock(lock -> gaps.report(jobs.gapsOf(lock)));
    }
    // By default, the advice for locks and that for transactions have the same order.
    if (bean instanceof AbstractPointcutAdvisor advisor
        && bean.getClass().getName().startsWith(SHEDLOCK)) {
      advisor.setOrder(Math.min(advisor.getOrder(), LOWEST_PRECEDENCE - 1));
    }
    return bean;
  }

  @Override
  public void afterSingletonsInstantiated() {
    if (settings.fencedLocks().isEmpty()) {
      return;
    }
    pools.checkNames();
    gaps.report(
        Stream.of(jobs.gaps(), pools.gaps(), executors.gaps()).flatMap(List::stream).toList());
    started = true;
  }
}
