package boot;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.spring.FencekvAutoConfiguration;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.RejectedExecutionHandler;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.slf4j.LoggerFactory;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.task.TaskExecutionAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.task.TaskDecorator;
import org.springframework.core.task.support.TaskExecutorAdapter;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.scheduling.TaskScheduler;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.AsyncConfigurer;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.concurrent.SimpleAsyncTaskScheduler;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Applications in which a job could miss its token. The pools may write notes without one. */
final class Gaps extends Cases {
  private static final String LOCK = "shedlock/notes";
  private static final String FENCED = "fencekv.fenced-locks=" + LOCK;
  private static final String LAX = "fencekv.strict-fencing=false";
  private static final ThreadLocal<String> TENANT = ThreadLocal.withInitial(() -> "first");
  private static final AtomicInteger DECORATED = new AtomicInteger();

  private final ListAppender<ILoggingEvent> log = new ListAppender<>();

  @EnableAsync
  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  @ImportAutoConfiguration({FencekvAutoConfiguration.class, TaskExecutionAutoConfiguration.class})
  @Import(Jobs.class)
  static class Base {}

  static class Jobs {
    @SchedulerLock(name = "${job:notes}")
    public void fenced(Step work) throws Exception {
      work.run();
    }

    @Async
    public Future<?> async(Runnable task) {
      task.run();
      return CompletableFuture.completedFuture(null);
    }
  }

  static class OnePool {
    @Bean
    DataSource dataSource() {
      return pool("FIRST_URL");
    }
  }

  @Import({Base.class, OnePool.class})
  static class Decorated {
    @Bean
    TaskDecorator leases() {
      return Lease::wrapCurrent;
    }
  }

  @Import(Decorated.class)
  static class TwoDecorators {
    @Bean
    TaskDecorator tracing() {
      return task -> task;
    }
  }

  @Import(Decorated.class)
  static class OwnExecutor {
    @Bean
    Executor workers() {
      var workers = new ThreadPoolTaskExecutor();
      workers.setTaskDecorator(task -> {
        DECORATED.incrementAndGet();
        return task;
      });
      workers.initialize();
      return workers;
    }
  }

  @Import(Decorated.class)
  static class Configured implements AsyncConfigurer {
    @Override
    public Executor getAsyncExecutor() {
      return task -> new Thread(task).start();
    }
  }

  /** Spring can't choose among these, so it makes another executor for Async methods. */
  @Import({Base.class, OnePool.class})
  static class ManyExecutors {
    @Bean
    ExecutorService plain() {
      return Executors.newFixedThreadPool(1);
    }

    @Bean
    Executor adapted() {
      return new TaskExecutorAdapter(task -> new Thread(task).start());
    }

    @Bean
    ThreadPoolTaskScheduler pooled() {
      return new ThreadPoolTaskScheduler();
    }

    @Bean
    SimpleAsyncTaskScheduler simple() {
      return new SimpleAsyncTaskScheduler();
    }
  }

  @Import({Base.class, OnePool.class})
  static class ClassOfTheJdk {
    @Bean
    @Lazy
    ForkJoinPool forks() {
      return new ForkJoinPool();
    }
  }

  @Import(Decorated.class)
  static class SecondPool {
    @Bean
    DataSource second() {
      return pool("FIRST_URL");
    }

    @Bean
    DataSource lazy(ApplicationContext app) {
      return new LazyConnectionDataSourceProxy(app.getBean("dataSource", DataSource.class));
    }
  }

  /** Another lock protects the notes of the other database. */
  @Import({Base.class, OnePool.class})
  static class TwoDatabases {
    @Bean
    DataSource other() {
      return pool("OTHER_URL");
    }

    @Bean
    DataSource reader() {
      return pool("READER_URL");
    }
  }

  @Import(Base.class)
  static class Wrapped {
    @Bean
    DataSource inner() {
      return pool("FIRST_URL");
    }

    @Bean
    DataSource dataSource(ApplicationContext app) {
      return new LazyConnectionDataSourceProxy(app.getBean("inner", DataSource.class));
    }
  }

  @Import({Base.class, OnePool.class})
  static class OwnThreadPool {
    @Bean
    Executor workers() {
      return new WithoutDecorator();
    }
  }

  static class WithoutDecorator extends ThreadPoolTaskExecutor {
    private static final long serialVersionUID = 1;
    private transient ThreadPoolExecutor pool;

    @Override
    protected ExecutorService initializeExecutor(ThreadFactory threads,
        RejectedExecutionHandler refusals) {
      pool = new ThreadPoolExecutor(1, 1, 0, TimeUnit.SECONDS, new LinkedBlockingQueue<>());
      return pool;
    }

    @Override
    public ThreadPoolExecutor getThreadPoolExecutor() {
      return pool;
    }
  }

  @Import(Base.class)
  static class Routed {
    @Bean
    DataSource dataSource() {
      return router(pool("FIRST_URL"), pool("SECOND_URL"));
    }
  }

  @Import(Base.class)
  static class RoutedLazily {
    @Bean
    DataSource first() {
      return pool("FIRST_URL");
    }

    @Bean
    DataSource second() {
      return pool("SECOND_URL");
    }

    @Bean
    DataSource dataSource(ApplicationContext app) {
      return new LazyConnectionDataSourceProxy(
          router(app.getBean("first", DataSource.class), app.getBean("second", DataSource.class)));
    }
  }

  public void decoratorOfBootsExecutorLeavesNoGap() throws Exception {
    try (var app = logged(Decorated.class, FENCED, LAX)) {
      expect(0, lateAsyncRows(app));
      has(LOCK + " is fenced", logText());
      expect(false, logText().contains("gap"));
    }
  }

  public void warnsOfExecutorsWithoutStrictFencing() throws Exception {
    Map.of(OwnExecutor.class, "the executor workers", Configured.class, "@Async methods",
        ManyExecutors.class, "@Async methods").forEach((application, warning) -> {
          try (var app = logged(application, FENCED, LAX)) {
            has(warning, logText());
            has("Remove fencekv.strict-fencing=false", logText());
            expect(1, lateAsyncRows(app));
            has("is only partly fenced", logText());
          }
        });
    try (var app = logged(TwoDecorators.class, FENCED, LAX)) { // Boot 4 applies both, 3.5 neither
      boolean warned = logText().contains("the executor applicationTaskExecutor");
      expect(warned ? 1 : 0, lateAsyncRows(app));
    }
  }

  public void asyncMethodsCommitNoLateRow() {
    for (Class<?> application
        : List.of(OwnExecutor.class, TwoDecorators.class, Configured.class, ManyExecutors.class)) {
      try (var app = logged(application, FENCED)) {
        expect(0, lateAsyncRows(app));
        has(LOCK + " is fenced only in its thread", logText());
        has("accepts its late writes", logText());
      }
    }
  }

  public void keepsTheOwnDecorator() throws Exception {
    try (var app = logged(OwnExecutor.class, FENCED)) {
      var workers = app.getBean(ThreadPoolTaskExecutor.class);
      DECORATED.set(0);
      app.getBean(Jobs.class).fenced(
          () -> expect(Lease.current(), leasesIn(workers.getThreadPoolExecutor()::execute)));
      expect(1, DECORATED.get());
    }
  }

  public void allExecutorsPassLeasesButNotToLaterRuns() throws Exception {
    try (var app = logged(ManyExecutors.class, FENCED)) {
      Map<String, Executor> executors = app.getBeansOfType(Executor.class);
      expect(4, executors.size());
      app.getBean(Jobs.class).fenced(() -> {
        List<Lease> held = Lease.current();
        for (Executor executor : executors.values()) {
          expect(held, leasesIn(executor::execute));
        }
        Callable<List<Lease>> ask = Lease::current;
        expect(held, app.getBean(ExecutorService.class).invokeAny(List.of(ask)));
        expect(held, app.getBean(ThreadPoolTaskScheduler.class).submit(ask).get());
        for (TaskScheduler scheduler : app.getBeansOfType(TaskScheduler.class).values()) {
          expect(List.of(), leasesIn(task -> scheduler.schedule(task, Instant.now())));
          expect(List.of(),
              leasesIn(task -> scheduler.scheduleWithFixedDelay(task, Duration.ofHours(1))));
        }
      });
      for (Executor executor : executors.values()) {
        expect(List.of(), leasesIn(executor::execute));
      }
    }
  }

  public void executorThatCannotBeFenced() {
    fails("the executor forks", () -> logged(ClassOfTheJdk.class, FENCED));
    logged(ClassOfTheJdk.class, FENCED, "fencekv.unfenced=forks").close();
    try (var app = logged(ClassOfTheJdk.class, FENCED, LAX)) {
      expect(false, logText().contains("forks"));
      app.getBean("forks");
      has("the executor forks", logText());
    }
  }

  public void secondPool() throws Exception {
    try (var app = logged(SecondPool.class, FENCED, LAX)) {
      has("the DataSource second", logText());
      expect(false, logText().contains("lazy"));
      expect(1, lateRows(app, id -> insert(app, "second", id)));
    }
    fails("Add it to fencekv.data-source", () -> logged(SecondPool.class, FENCED));
    logged(SecondPool.class, FENCED, "fencekv.unfenced=second").close();
    try (var app = logged(SecondPool.class, FENCED,
        "fencekv.data-source=dataSource,second,lazy")) {
      app.getBean(Jobs.class).fenced(() -> Stream.of("dataSource", "second", "lazy", "dataSource")
          .forEach(pool -> insert(app, pool, "in time")));
      expect(0, lateRows(app, id -> insert(app, "second", id)));
    }
  }

  public void jobReadsAnotherJobsDatabase() throws Exception {
    try (var app = logged(TwoDatabases.class, FENCED + ",shedlock/other",
        "fencekv.data-source=dataSource,other", "fencekv.unfenced=reader")) {
      Consumer<String> read = pool ->
          new JdbcTemplate(app.getBean(pool, DataSource.class)).execute("SELECT id FROM notes");
      app.getBean(Jobs.class).fenced(() -> {
        String advice = failureOf(() -> read.accept("other"));
        has("another pool whose role can only read", advice);
        expect(false, advice.contains("remove"));
        read.accept("reader");
        fails("permission denied", () -> insert(app, "reader", "unfenced"));
      });
      expect(0, lateRows(app, id -> insert(app, "dataSource", id)));
    }
  }

  public void poolIsMissing() throws Exception {
    fails("has [dataSource]", () -> logged(Decorated.class, FENCED, "fencekv.data-source=main"));
    fails("remove fencekv.fenced-locks", () -> logged(Base.class, FENCED));
    try (var app = logged(Base.class)) {
      app.getBean(Jobs.class).fenced(() -> { });
      has(LOCK + " is not fenced", logText());
    }
  }

  public void wrapperOfAnUnfencedPoolIsFenced() {
    try (var app = logged(Wrapped.class, FENCED, "fencekv.unfenced=inner")) {
      expect(0, lateRows(app, id -> insert(app, "dataSource", id)));
    }
  }

  public void executorThatIgnoresItsDecorator() {
    try (var app = logged(OwnThreadPool.class, FENCED)) {
      expect(0, lateAsyncRows(app));
    }
  }

  public void entriesThatMissTheirJob() {
    for (String entry : List.of("shedlock/*", "*", "shedlock", "notes", "shop/", "shedlock/old")) {
      String wrong = "fencekv.fenced-locks=" + entry;
      logged(Decorated.class, wrong, LAX).close();
      has("fencekv.fenced-locks has " + entry + ",", logText());
      fails("ends in a slash", () -> logged(Decorated.class, wrong));
    }
    fails("[shedlock/renamed]", () -> logged(Decorated.class, FENCED, "job=renamed"));
  }

  public void entriesForLocksThatCodeTakes() {
    logged(Decorated.class, "fencekv.fenced-locks=once/", "fencekv.unfenced=" + LOCK)
        .close();
    logged(Decorated.class, FENCED, "job=no#{'tes'}").close();
    try (var app = logged(Decorated.class, FENCED + ",once")) {
      fails("lacks a last slash", () -> app.getBean(Fencekv.class).lock("once/a"));
    }
  }

  public void routerFencesEachTenant() throws Exception {
    try (var app = logged(Routed.class, FENCED, LAX)) {
      has("routes to several pools", logText());
      fails("token_not_registered", () -> writeForBothTenants(app));
    }
    try (var app = logged(Routed.class, FENCED)) {
      writeForBothTenants(app);
      TENANT.set("second");
      expect(0, lateRows(app, id -> insert(app, "dataSource", id)));
    } finally {
      TENANT.remove();
    }
  }

  public void hiddenRouterNeedsItsTargetsNamed() throws Exception {
    fails("routes to several pools", () -> logged(RoutedLazily.class, FENCED));
    try (var app = logged(RoutedLazily.class, FENCED, "fencekv.data-source=first,second")) {
      writeForBothTenants(app);
    }
  }

  private static void writeForBothTenants(ApplicationContext app) throws Exception {
    try {
      app.getBean(Jobs.class).fenced(() -> {
        for (String tenant : List.of("first", "second")) {
          TENANT.set(tenant);
          insert(app, "dataSource", tenant);
        }
      });
    } finally {
      TENANT.remove();
    }
  }

  private static int lateAsyncRows(ApplicationContext app) {
    return lateRows(app, id -> failureOf(
        () -> app.getBean(Jobs.class).async(() -> insert(app, "dataSource", id)).get()));
  }

  /** Lets a job write after it has lost its lock to a successor, and counts what has committed. */
  static int lateRows(ApplicationContext app, Consumer<String> write) {
    String id = UUID.randomUUID().toString();
    Jobs jobs = app.getBean(Jobs.class);
    expect("success", failureOf(() -> jobs.fenced(() -> {
      write.accept("early " + id);
      shell("fencekv locks revoke " + LOCK + " --yes");
      var successor = new FutureTask<>(() -> {
        jobs.fenced(() -> insert(app, "dataSource", "next " + id));
        return null;
      });
      String tenant = TENANT.get();
      new Thread(() -> {
        TENANT.set(tenant);
        successor.run();
      }).start();
      successor.get();
      failureOf(() -> write.accept("late " + id));
    })));
    expect(2, count(app, "early " + id) + count(app, "next " + id));
    return count(app, "late " + id);
  }

  static int insert(ApplicationContext app, String pool, String id) {
    return new JdbcTemplate(app.getBean(pool, DataSource.class))
        .update("INSERT INTO notes VALUES (?)", id);
  }

  private static int count(ApplicationContext app, String id) {
    return new JdbcTemplate(app.getBean("dataSource", DataSource.class))
        .queryForList("SELECT id FROM notes WHERE id = ?", id).size();
  }

  private static List<Lease> leasesIn(Executor executor) throws Exception {
    var task = new FutureTask<>(Lease::current);
    executor.execute(task);
    return task.get();
  }

  private static DataSource pool(String variable) {
    var pool = new HikariDataSource();
    pool.setJdbcUrl(System.getenv(variable));
    pool.setMinimumIdle(0);
    return pool;
  }

  private static DataSource router(DataSource first, DataSource second) {
    var router = new AbstractRoutingDataSource() {
      @Override
      protected Object determineCurrentLookupKey() {
        return TENANT.get();
      }
    };
    router.setTargetDataSources(Map.of("first", first, "second", second));
    router.afterPropertiesSet();
    return router;
  }

  /** Starts an application, and collects what the starter logs from then on. */
  private ConfigurableApplicationContext logged(Class<?> application, String... settings) {
    log.list.clear();
    return new SpringApplicationBuilder(application)
        .properties("spring.main.banner-mode=off", "spring.main.web-application-type=none",
            "logging.level.root=off", "logging.level.io.fencekv.spring=info")
        .properties(settings)
        .initializers(context -> {
          var logger = (Logger) LoggerFactory.getLogger("io.fencekv.spring");
          logger.setAdditive(false);
          logger.addAppender(log);
          log.start();
        }).run();
  }

  private String logText() {
    return log.list.toString();
  }
}
