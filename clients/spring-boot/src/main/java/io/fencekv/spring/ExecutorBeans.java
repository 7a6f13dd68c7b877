package io.fencekv.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.function.Supplier;
import org.springframework.aop.Advisor;
import org.springframework.aop.interceptor.AsyncExecutionAspectSupport;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.InvalidPropertyException;
import org.springframework.scheduling.annotation.AsyncAnnotationBeanPostProcessor;
import org.springframework.util.function.SingletonSupplier;

/** Lets the application's executors pass leases, and finds those that don't. */
final class ExecutorBeans {
  private static final String DEFAULT_EXECUTOR = "defaultExecutor";
  private static final String BE_STRICT = "Remove fencekv.strict-fencing=false.";

  private final FencekvProperties settings;
  private final Beans beans;
  private final FencedExecutor fencing;
  private final Set<String> passing = ConcurrentHashMap.newKeySet();
  private volatile Supplier<?> asyncExecutor = () -> null;
  private volatile boolean asyncIsHidden;

  ExecutorBeans(FencekvProperties settings, Beans beans) {
    this.settings = settings;
    this.beans = beans;
    this.fencing = new FencedExecutor(settings);
  }

  Object adapt(Executor executor, String name) {
    if (!settings.strictFencing() || settings.unfenced().contains(name)) {
      return executor;
    }
    Optional<Object> wrapped = fencing.wrap(executor, beans.declaredType(name));
    wrapped.ifPresent(bean -> passing.add(name));
    return wrapped.orElse(executor);
  }

  /**
   * Covers the default executor of Async methods, which may be no bean. An AsyncConfigurer can make
   * one, and Spring does if it can't choose among the beans. Only private fields lead to it.
   */
  void adaptAsync(Object bean) {
    try {
      if (bean instanceof AsyncAnnotationBeanPostProcessor) {
        Object advisor = new DirectFieldAccessor(bean).getPropertyValue("advisor");
        adaptAdvice(((Advisor) advisor).getAdvice());
      } else if (bean instanceof AsyncExecutionAspectSupport) {
        adaptAdvice(bean);
      }
    } catch (InvalidPropertyException e) {
      asyncIsHidden = true;
    }
  }

  private void adaptAdvice(Object advice) {
    var fields = new DirectFieldAccessor(advice);
    Supplier<?> chosen = (Supplier<?>) fields.getPropertyValue(DEFAULT_EXECUTOR);
    asyncExecutor = chosen;
    if (settings.strictFencing()) {
      fields.setPropertyValue(DEFAULT_EXECUTOR, SingletonSupplier.of(() -> {
        Object executor = chosen.get();
        return isUnmanaged(executor) ? fencing.wrap(executor, Executor.class).orElseThrow()
            : executor;
      }));
    }
  }

  List<String> gaps() {
    List<String> gaps = new ArrayList<>();
    if (asyncIsHidden) {
      gaps.add("the executor of @Async is unknown in this version of Spring\nUpgrade the starter.");
    }
    if (!settings.strictFencing()) {
      Object executor = findAsyncExecutor();
      if (isUnmanaged(executor) && !adoptIfPassing(executor)) {
        gaps.add("@Async methods run without the job's token\n" + BE_STRICT);
      }
    }
    beans.of(Executor.class).forEach((name, executor) -> gaps.addAll(gapsOf(executor, name)));
    return gaps;
  }

  List<String> gapsOf(Object executor, String name) {
    if (settings.unfenced().contains(name)) {
      return List.of();
    }
    boolean passes;
    String remedy;
    if (settings.strictFencing()) {
      // Again, because another post-processor may have replaced the decorator.
      passes = fencing.decorate(executor) || passing.contains(name);
      remedy = "Let its @Bean method return an interface, such as ExecutorService.";
    } else {
      passes = adoptIfPassing(executor);
      remedy = BE_STRICT;
    }
    return passes ? List.of() : List.of("the executor " + name + " runs a job's tasks without its "
        + "token\n" + remedy + " If they write no protected table, add it to fencekv.unfenced.");
  }

  /**
   * Reports whether the application's own decorator passes leases. Ours is then added, because jobs
   * must know the tasks that have their lease.
   */
  private boolean adoptIfPassing(Object executor) {
    boolean passes = FencedExecutor.passesLeases(executor);
    if (passes) {
      fencing.decorate(executor);
    }
    return passes;
  }

  private Object findAsyncExecutor() {
    try {
      return asyncExecutor.get();
    } catch (RuntimeException e) { // the first Async call fails likewise, so it writes nothing
      return null;
    }
  }

  private boolean isUnmanaged(Object executor) {
    return executor != null && !beans.isAmong(beans.namesOf(Executor.class), executor);
  }
}
