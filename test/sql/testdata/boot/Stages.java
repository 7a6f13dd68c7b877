package boot;

import io.fencekv.Lease;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Executor;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.concurrent.ConcurrentTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Stages that follow a job's task. Each task ends only after its stage has been added. */
final class Stages extends Cases {
  private final ConfigurableApplicationContext app = start(Application.class,
      "fencekv.fenced-locks=shedlock/notes");
  private final Gaps.Jobs jobs = app.getBean(Gaps.Jobs.class);
  private final Executor saver = app.getBean("usual", Executor.class);

  @Import({Gaps.ManyExecutors.class, Fetcher.class, Managed.class})
  static class Application {
    @Bean
    Executor usual() {
      return new ThreadPoolTaskExecutor();
    }

    @Bean
    Executor unpooled() {
      return new SimpleAsyncTaskExecutor();
    }

    @Bean
    Executor concurrent() {
      return new ConcurrentTaskExecutor(new Managed());
    }
  }

  /** Has methods like those of Jakarta's managed executors. */
  static class Managed implements Executor {
    @Override
    public void execute(Runnable task) {
      new Thread(task).start();
    }

    public CompletableFuture<Void> runAsync(Runnable task) {
      return CompletableFuture.runAsync(task, this);
    }

    public <T> CompletionStage<T> supplyAsync(Supplier<T> task) {
      return CompletableFuture.supplyAsync(task, this);
    }
  }

  static class Fetcher {
    @Async("pooled")
    public CompletableFuture<String> onScheduler(CompletableFuture<String> response) {
      return response;
    }

    @Async("adapted")
    public CompletableFuture<String> onAdapter(CompletableFuture<String> response) {
      return response;
    }
  }

  public void stageAfterAsyncMethodCommitsNoLateRow() {
    Fetcher fetcher = app.getBean(Fetcher.class);
    List<Integer> late = new ArrayList<>();
    for (boolean onScheduler : List.of(true, false)) {
      late.add(Gaps.lateRows(app, id -> {
        var response = new CompletableFuture<String>();
        var saved = (onScheduler ? fetcher.onScheduler(response) : fetcher.onAdapter(response))
            .thenAcceptAsync(result -> Gaps.insert(app, "dataSource", result), saver);
        response.complete(id);
        saved.join();
      }));
    }
    expect(List.of(0, 0), late);
  }

  public void everyMethodThatReturnsAStagePassesLeases() throws Exception {
    List<String> passing = new ArrayList<>();
    List<String> losing = new ArrayList<>();
    jobs.fenced(() -> {
      for (var bean : app.getBeansOfType(Executor.class).entrySet()) {
        for (Method method : bean.getValue().getClass().getMethods()) {
          if (method.getReturnType().getSimpleName().matches("Complet.*|ListenableFuture")) {
            boolean passes = passesLeases(bean.getValue(), method, false)
                && passesLeases(bean.getValue(), method, true);
            (passes ? passing : losing).add(bean.getKey() + "." + method.getName());
          }
        }
      }
    });
    expect(List.of(), losing);
    has("pooled.submitCompletable", passing.toString());
  }

  public void abandonedTaskDoesNotStart() throws Exception {
    var oneThread = app.getBean(ThreadPoolTaskScheduler.class);
    var busy = new CompletableFuture<Void>();
    var runs = new AtomicInteger();
    jobs.fenced(() -> {
      oneThread.execute(busy::join);
      expect(true, oneThread.submitCompletable(runs::incrementAndGet).cancel(true));
      oneThread.submitCompletable(runs::incrementAndGet).complete(0);
      busy.complete(null);
      expect(1, oneThread.submitCompletable(runs::incrementAndGet).get());
    });
    expect(List.of(), oneThread.submitCompletable(Lease::current).get());
  }

  /** Reports whether both a task and the stage after it have the caller's leases. */
  private boolean passesLeases(Executor executor, Method method, boolean taskFails)
      throws Exception {
    var added = new CompletableFuture<Void>();
    var inTask = new CompletableFuture<List<Lease>>();
    Supplier<Void> task = () -> {
      inTask.complete(Lease.current());
      return added.join();
    };
    Map<Class<?>, Object> forms = Map.of(Supplier.class, task,
        Runnable.class, (Runnable) task::get, Callable.class, (Callable<Void>) task::get);
    Object future = method.invoke(executor, forms.get(method.getParameterTypes()[0]));
    if (!(future instanceof CompletionStage)) {
      future = method.getReturnType().getMethod("completable").invoke(future);
    }
    var inStage = ((CompletableFuture<?>) future).handleAsync((value, failure) -> {
      expect(taskFails, failure != null);
      return Lease.current();
    }, saver);
    if (taskFails) {
      added.completeExceptionally(new IllegalStateException("the task has failed"));
    } else {
      added.complete(null);
    }
    return Lease.current().equals(inStage.get()) && Lease.current().equals(inTask.get());
  }
}
