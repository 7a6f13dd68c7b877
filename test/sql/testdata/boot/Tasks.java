package boot;

import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.LockOptions;
import io.fencekv.spring.JobLocks;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.FutureTask;
import java.util.concurrent.RejectedExecutionHandler;
import java.util.concurrent.Semaphore;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.task.AsyncTaskExecutor;
import org.springframework.core.task.SimpleAsyncTaskExecutor;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Jobs that return before their tasks have ended. The table mails is not protected. */
final class Tasks extends Cases {
  private static final String LOCK = "shedlock/notes";
  private static final String FENCED = "fencekv.fenced-locks=" + LOCK;
  private static final Duration HOUR = Duration.ofHours(1);

  private final ConfigurableApplicationContext app = start(Application.class, FENCED);

  /** Each pool has one thread, and a queue for one task. */
  @Import({Gaps.Base.class, Gaps.OnePool.class})
  static class Application {
    @Bean
    ThreadPoolTaskExecutor spring() {
      var executor = new ThreadPoolTaskExecutor();
      executor.setMaxPoolSize(1);
      executor.setQueueCapacity(1);
      return executor;
    }

    @Bean
    ExecutorService plain() {
      return pool(new ThreadPoolExecutor.AbortPolicy());
    }

    @Bean
    ExecutorService discarding() {
      return pool(new ThreadPoolExecutor.DiscardPolicy());
    }

    @Bean
    ThreadPoolTaskScheduler scheduler() {
      return new ThreadPoolTaskScheduler();
    }

    @Bean
    SimpleAsyncTaskExecutor limited() {
      var executor = new SimpleAsyncTaskExecutor();
      executor.setConcurrencyLimit(1);
      executor.setRejectTasksWhenLimitReached(true);
      return executor;
    }

    private static ExecutorService pool(RejectedExecutionHandler ifFull) {
      return new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new ArrayBlockingQueue<>(1), ifFull);
    }
  }

  @Import(Application.class)
  static class WithOldProvider {
    static final Semaphore OLD_LOCK = new Semaphore(1);

    @Bean
    LockProvider both(JobLocks locks) {
      return locks.alongWith(times ->
          OLD_LOCK.tryAcquire() ? Optional.of(OLD_LOCK::release) : Optional.empty());
    }
  }

  public void asyncMethodWritesAfterItsJobHasReturned() throws Exception {
    asyncMethodWrites(app);
    try (var lax = start(Gaps.Decorated.class, FENCED, "fencekv.strict-fencing=false")) {
      asyncMethodWrites(lax);
    }
  }

  private static void asyncMethodWrites(ApplicationContext app) throws Exception {
    Gaps.Jobs jobs = app.getBean(Gaps.Jobs.class);
    var returned = new CompletableFuture<Void>();
    var task = new FutureTask<>(() -> {
      returned.join();
      return Gaps.insert(app, "dataSource", "of a task") + insertMail(app);
    });
    jobs.fenced(() -> jobs.async(task));
    expect(List.of(), Lease.current());
    boolean overlaps = runs(app);
    returned.complete(null);
    expect(2, task.get());
    expect(false, overlaps);
    awaitRelease(app);
  }

  public void queuedTaskAndItsOwnTaskKeepTheLock() throws Exception {
    for (String name : List.of("spring", "plain", "scheduler")) {
      Executor executor = app.getBean(name, Executor.class);
      var inner = new FutureTask<>(() -> insertMail(app));
      CompletableFuture<Void> busy = occupy(executor);
      job(() -> executor.execute(() -> executor.execute(inner)));
      boolean overlaps = runs(app);
      busy.complete(null);
      expect(1, inner.get());
      expect(false, overlaps);
      awaitRelease(app);
    }
  }

  public void stageAfterATaskKeepsTheLock() throws Exception {
    for (String name : List.of("spring", "scheduler")) {
      var returned = new CompletableFuture<Void>();
      SimpleLock lock = lock(app, HOUR).orElseThrow();
      var saved = app.getBean(name, AsyncTaskExecutor.class).submitCompletable(returned::join)
          .thenApplyAsync(unused -> insertMail(app), app.getBean("plain", Executor.class));
      lock.unlock();
      returned.complete(null);
      expect(1, saved.get());
      awaitRelease(app);
    }
  }

  public void rejectedTaskKeepsNoLock() throws Exception {
    for (String name : List.of("spring", "plain", "discarding", "limited")) {
      Executor executor = app.getBean(name, Executor.class);
      CompletableFuture<Void> busy = occupy(executor);
      failureOf(() -> executor.execute(() -> { })); // fills the queue, if there is one
      var rejected = new FutureTask<>(() -> 0);
      job(() -> failureOf(() -> executor.execute(rejected::run)));
      awaitRelease(app);
      expect(false, rejected.isDone());
      busy.complete(null);
      await(() -> failureOf(() -> executor.execute(() -> { })).equals("success"));
    }
  }

  public void cancelledTaskKeepsNoLock() throws Exception {
    try (var own = start(Application.class, FENCED)) {
      for (String name : List.of("spring", "plain", "scheduler")) {
        Executor executor = own.getBean(name, Executor.class);
        CompletableFuture<Void> busy = occupy(executor);
        Callable<Integer> task = () -> 0;
        SimpleLock lock = lock(own, HOUR).orElseThrow();
        var future = executor instanceof ExecutorService service ? service.submit(task)
            : ((AsyncTaskExecutor) executor).submit(task);
        lock.unlock();
        future.cancel(false);
        awaitRelease(own);
        busy.complete(null);
      }
    }
  }

  public void taskThatIsPushedOutKeepsNoLock() throws Exception {
    try (var own = start(Application.class, FENCED)) {
      var executor = own.getBean("spring", ThreadPoolTaskExecutor.class);
      executor.getThreadPoolExecutor()
          .setRejectedExecutionHandler(new ThreadPoolExecutor.DiscardOldestPolicy());
      CompletableFuture<Void> busy = occupy(executor);
      own.getBean(Gaps.Jobs.class).fenced(() -> executor.execute(() -> { }));
      executor.execute(() -> { });
      awaitRelease(own);
      busy.complete(null);
    }
  }

  public void endlessTaskLosesTheLockAndTheDatabase() throws Exception {
    var released = new CompletableFuture<Void>();
    var task = new FutureTask<>(() -> {
      released.join();
      return Gaps.insert(app, "dataSource", "outlived");
    });
    SimpleLock lock = lock(app, Duration.ofSeconds(3)).orElseThrow();
    app.getBean("scheduler", Executor.class).execute(task);
    lock.unlock();
    awaitRelease(app);
    released.complete(null);
    fails("has ended", task::get);
  }

  public void jobThatWaitsForItsTaskCanRunAgainAtOnce() throws Exception {
    try (var own = start(Application.class, FENCED)) {
      var executor = own.getBean("spring", ThreadPoolTaskExecutor.class);
      var runs = new AtomicInteger();
      for (int i = 0; i < 20; i++) {
        own.getBean(Gaps.Jobs.class).fenced(() -> executor.submit(runs::incrementAndGet).get());
      }
      expect(20, runs.get());
    }
  }

  public void oldProvidersLockLastsAsLong() throws Exception {
    try (var moving = start(WithOldProvider.class, FENCED)) {
      var returned = new CompletableFuture<Void>();
      Gaps.Jobs jobs = moving.getBean(Gaps.Jobs.class);
      jobs.fenced(() -> jobs.async(returned::join));
      int free = WithOldProvider.OLD_LOCK.availablePermits();
      returned.complete(null);
      expect(0, free);
      await(() -> WithOldProvider.OLD_LOCK.availablePermits() == 1);
    }
  }

  private void job(Step work) throws Exception {
    SimpleLock lock = lock(app, HOUR).orElseThrow();
    try {
      work.run();
    } finally {
      lock.unlock();
    }
  }

  /** Keeps an executor's only thread busy, without a lease, until the result is completed. */
  private static CompletableFuture<Void> occupy(Executor executor) throws Exception {
    var begun = new CompletableFuture<Void>();
    var end = new CompletableFuture<Void>();
    await(() -> failureOf(() -> executor.execute(() -> {
      begun.complete(null);
      end.join();
    })).equals("success"));
    begun.get(90, TimeUnit.SECONDS);
    return end;
  }

  private static int insertMail(ApplicationContext app) {
    return new JdbcTemplate(app.getBean(DataSource.class)).update("INSERT INTO mails VALUES (1)");
  }

  private static Optional<SimpleLock> lock(ApplicationContext app, Duration atMost) {
    return app.getBean(LockProvider.class)
        .lock(new LockConfiguration(ClockProvider.now(), "notes", atMost, Duration.ZERO));
  }

  private static boolean runs(ApplicationContext app) {
    Optional<SimpleLock> held = lock(app, HOUR);
    held.ifPresent(SimpleLock::unlock);
    return held.isPresent();
  }

  private static void awaitRelease(ApplicationContext app) {
    app.getBean(Fencekv.class)
        .lock(LOCK, LockOptions.defaults().withWait(Duration.ofSeconds(90))).close();
  }
}
