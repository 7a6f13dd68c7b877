package io.fencekv.spring;

import io.fencekv.Lease;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.RejectedExecutionHandler;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.core.task.SyncTaskExecutor;
import org.springframework.core.task.TaskDecorator;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.util.ReflectionUtils;

/**
 * Lets an executor run each task under the fenced leases of the thread that submits it. A task that
 * is scheduled for later gets none, because each of its runs would keep a lease that has ended.
 */
final class FencedExecutor implements MethodInterceptor {
  private static final String DECORATOR = "taskDecorator"; // Spring has no getter for this field
  private static final Set<String> SUBMITTING = Set.of("execute", "submit", "submitCompletable",
      "submitListenable", "invokeAll", "invokeAny", "runAsync", "supplyAsync");

  private final FencekvProperties settings;

  FencedExecutor(FencekvProperties settings) {
    this.settings = settings;
  }

  /** Returns the executor or a proxy for it, or nothing if neither can pass leases. */
  Optional<Object> wrap(Object executor, Class<?> declared) {
    if (executor instanceof SyncTaskExecutor || decorate(executor)) {
      return Optional.of(executor);
    }
    return Proxies.of(executor, declared, this);
  }

  /**
   * Adds to the decorator of Spring's usual executors, and reports whether this is one. Unlike a
   * proxy, that also covers the pool that getThreadPoolExecutor returns.
   */
  boolean decorate(Object executor) {
    boolean usual =
        executor instanceof ThreadPoolTaskExecutor || executor instanceof SimpleAsyncTaskExecutor;
    if (!usual || !hasDecoratorField(executor)) {
      return false;
    }
    TaskDecorator own = decoratorOf(executor).orElse(task -> task);
    if (!(own instanceof Decorator)) {
      new DirectFieldAccessor(executor).setPropertyValue(DECORATOR, new Decorator(executor, own));
    }
    return true;
  }

  /** Tries out the application's own decorator, in a thread whose state doesn't matter. */
  static boolean passesLeases(Object executor) {
    Optional<TaskDecorator> decorator = decoratorOf(executor);
    if (decorator.isEmpty()) {
      return executor instanceof SyncTaskExecutor;
    }
    var passes = new CompletableFuture<Boolean>();
    Runnable probe = () -> passes.complete(isCalledByClient());
    CompletableFuture.runAsync(() -> decorator.get().decorate(probe).run(), Daemons::start)
        .whenComplete((result, failure) -> passes.complete(false));
    return passes.completeOnTimeout(false, 1, TimeUnit.MINUTES).join();
  }

  @Override
  public Object invoke(MethodInvocation call) throws Throwable {
    Object[] arguments = call.getArguments();
    List<Lease> leases = fencedLeases();
    // Without a lease, the task stays the same object. A queue may compare it, for example.
    boolean submits = SUBMITTING.contains(call.getMethod().getName()) && arguments.length > 0;
    if (!submits || leases.isEmpty()) {
      return call.proceed();
    }
    Class<?> type = call.getMethod().getParameterTypes()[0];
    if (type == Collection.class) {
      return invokeMany(call, leases);
    }
    LeasedTask task = LeasedTask.waiting(leases);
    if (type == Runnable.class) {
      arguments[0] = task.runnable((Runnable) arguments[0]);
    } else if (type == Callable.class) {
      arguments[0] = task.callable((Callable<?>) arguments[0]);
    } else if (type == Supplier.class) {
      arguments[0] = task.supplier((Supplier<?>) arguments[0]);
    } else {
      task.withdraw();
    }
    Object result = submit(call, task);
    return FencedStage.replace(result, call.getMethod().getReturnType(), () -> {
      // The stages that follow the task are submitted only after its end.
      LeasedTask completion = LeasedTask.waiting(leases);
      completion.expectWhile(task::hasStarted);
      return step -> completion.runnable(step).run();
    });
  }

  private static Object submit(MethodInvocation call, LeasedTask task) throws Throwable {
    Object executor = call.getThis();
    Object submitted = call.getArguments()[0];
    try {
      Object result = call.proceed();
      task.expectWhile(() -> Backlog.hasSubmitted(executor, submitted, result));
      return result;
    } catch (Throwable rejection) {
      task.withdraw();
      throw rejection;
    }
  }

  /** When invokeAll and invokeAny return, they have cancelled the tasks that are left. */
  private static Object invokeMany(MethodInvocation call, List<Lease> leases) throws Throwable {
    Object[] arguments = call.getArguments();
    LeasedTask all = LeasedTask.waiting(leases);
    try {
      arguments[0] = ((Collection<?>) arguments[0]).stream()
          .map(task -> task instanceof Callable<?> callable ? all.callable(callable) : task)
          .toList();
      return call.proceed();
    } finally {
      all.withdraw();
    }
  }

  private List<Lease> fencedLeases() {
    return Lease.current().stream().filter(lease -> settings.isFenced(lease.resource())).toList();
  }

  private static boolean isCalledByClient() {
    return StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE).walk(frames ->
        frames.anyMatch(frame -> frame.getDeclaringClass().getPackageName()
            .equals(Lease.class.getPackageName())));
  }

  /** From Spring 7 on, this call decorates its task at once, and for all later runs. */
  private static boolean isScheduling() {
    return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame ->
        frame.getClassName().equals(SimpleAsyncTaskScheduler.class.getName())
            && frame.getMethodName().equals("scheduleWithFixedDelay")));
  }

  private static boolean hasDecoratorField(Object executor) {
    return !AopUtils.isAopProxy(executor) && !buildsOwnPool(executor)
        && new DirectFieldAccessor(executor).getPropertyType(DECORATOR) == TaskDecorator.class;
  }

  /** Only the pool that Spring builds applies the decorator. */
  private static boolean buildsOwnPool(Object executor) {
    return executor instanceof ThreadPoolTaskExecutor
        && ReflectionUtils.findMethod(executor.getClass(), "initializeExecutor",
            ThreadFactory.class, RejectedExecutionHandler.class)
            .getDeclaringClass() != ThreadPoolTaskExecutor.class;
  }

  private static Optional<TaskDecorator> decoratorOf(Object executor) {
    if (!hasDecoratorField(executor)) {
      return Optional.empty();
    }
    return Optional.ofNullable(
        (TaskDecorator) new DirectFieldAccessor(executor).getPropertyValue(DECORATOR));
  }

  /** The application's own decorator runs under the leases, too. */
  private final class Decorator implements TaskDecorator {
    private final Object executor;
    private final TaskDecorator own;

    Decorator(Object executor, TaskDecorator own) {
      this.executor = executor;
      this.own = own;
    }

    @Override
    public Runnable decorate(Runnable task) {
      Runnable decorated = own.decorate(task);
      List<Lease> leases = fencedLeases();
      if (leases.isEmpty() || isScheduling()) {
        return decorated;
      }
      LeasedTask leased = LeasedTask.waiting(leases);
      Runnable queued = leased.runnable(decorated);
      leased.expectWhile(() -> Backlog.hasDecorated(executor, queued, task));
      return queued;
    }
  }
}
