package boot;

import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Lease;
import io.fencekv.spring.FencekvAutoConfiguration;
import io.fencekv.spring.JobLocks;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.jdbctemplate.JdbcTemplateLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.io.ClassPathResource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;

/** Applications that come from ShedLock's JDBC provider, or use Spring Batch. */
final class Moving extends Cases {
  private static final String LOCK = "shedlock/notes";
  private static final String FENCED = "fencekv.fenced-locks=" + LOCK;

  private final ApplicationContext moved = start(Moved.class, FENCED);
  private final LockProvider ours = moved.getBean(LockProvider.class);
  private final DataSource oldPool = new Moved().dataSource();
  private final LockProvider old = new JdbcTemplateLockProvider(oldPool);

  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  @ImportAutoConfiguration(FencekvAutoConfiguration.class)
  @Import(Jobs.class)
  static class Moved {
    @Bean
    DataSource dataSource() {
      var pool = new HikariDataSource();
      pool.setJdbcUrl(System.getenv("JDBC_URL"));
      pool.setMinimumIdle(0);
      return pool;
    }
  }

  static class Jobs {
    @SchedulerLock(name = "notes")
    public void fenced(Step work) throws Exception {
      work.run();
    }

    @SchedulerLock(name = "other")
    public void other(Step work) throws Exception {
      work.run();
    }
  }

  @Import({Moved.class, Recipe.class})
  static class WithBoth {}

  @EnableAutoConfiguration
  @Import(Recipe.class)
  static class SwitchedOff {}

  @Import(Moved.class)
  static class WithSwitch {
    @Bean
    LockProvider lockProvider(JobLocks locks, DataSource pool) {
      return Boolean.getBoolean("moved") ? locks.provider() : new JdbcTemplateLockProvider(pool);
    }
  }

  public void recipeExcludesOldAndMovedInstances() throws Exception {
    try (var app = start(WithBoth.class, FENCED)) {
      LockProvider both = app.getBean(LockProvider.class);
      for (LockProvider other : new LockProvider[] {old, ours}) {
        SimpleLock held = lock(other).orElseThrow();
        expect(false, runs(both));
        held.unlock();
        expect(true, runs(both));
      }
      app.getBean(Jobs.class).fenced(() -> {
        LockExtender.extendActiveLock(Duration.ofHours(2), Duration.ZERO);
        expect(false, runs(old) || runs(ours));
        new JdbcTemplate(app.getBean(DataSource.class)).update("INSERT INTO notes VALUES ('both')");
      });
      expect(1, count("notes WHERE id = 'both'"));
      expect(true, runs(old) && runs(ours));
    }
  }

  public void lostLeaseFreesTheOldLock() throws Exception {
    try (var app = start(WithBoth.class, FENCED)) {
      app.getBean(Jobs.class).fenced(() -> loseLock(app));
      expect(true, runs(old));
    }
  }

  public void refusesFencedJobWithoutOurLock() throws Exception {
    try (var app = start(WithSwitch.class, FENCED)) {
      fails("has not taken the lock " + LOCK, () -> app.getBean(Jobs.class).fenced(() -> { }));
      expect(true, runs(old));
      fails("it runs", () -> app.getBean(Jobs.class).other(() -> {
        throw new IllegalStateException("it runs");
      }));
    }
    System.setProperty("moved", "true");
    try (var app = start(WithSwitch.class, FENCED)) {
      app.getBean(Jobs.class).fenced(() -> expect(false, runs(ours)));
    }
  }

  public void recipeStartsWithoutTheStarter() {
    start(SwitchedOff.class, "fencekv.enabled=false", "spring.flyway.enabled=false",
        "spring.datasource.url=" + System.getenv("JDBC_URL"), "spring.batch.job.enabled=false",
        "spring.main.lazy-initialization=true").getBean(LockProvider.class);
  }

  public void recoversBatchJob() throws Exception {
    new ResourceDatabasePopulator(
        new ClassPathResource("org/springframework/batch/core/schema-postgresql.sql"))
        .execute(oldPool);
    var batch = new BatchJob(moved.getBean(DataSource.class));
    Jobs jobs = moved.getBean(Jobs.class);
    failureOf(() -> jobs.fenced(() -> batch.launch(() -> loseLock(moved))));
    expect(1, count("batch_job_execution WHERE status = 'STARTED'"));
    fails("already running", () -> jobs.fenced(() -> batch.launch(() -> { })));
    jobs.fenced(() -> {
      batch.recover();
      batch.launch(() -> { });
    });
    expect(1, count("batch_job_execution WHERE status = 'COMPLETED'"));
    expect(0, count("batch_job_execution WHERE status = 'STARTED'"));
  }

  /** Lets a successor register its token while the current thread is in its job. */
  private static void loseLock(ApplicationContext app) throws Exception {
    new JdbcTemplate(app.getBean(DataSource.class)).execute("SELECT 1");
    shell("fencekv locks revoke " + LOCK + " --yes");
    shell("fencekv lock " + LOCK + " --postgres -- true");
    await(() -> Lease.current().stream().noneMatch(Lease::isHeld));
  }

  private int count(String rows) {
    return new JdbcTemplate(oldPool).queryForList("SELECT 1 FROM " + rows).size();
  }

  private static Optional<SimpleLock> lock(LockProvider provider) {
    return provider.lock(
        new LockConfiguration(ClockProvider.now(), "notes", Duration.ofHours(1), Duration.ZERO));
  }

  /** Tries in a thread without leases, as another instance would. */
  private static boolean runs(LockProvider provider) {
    return CompletableFuture.supplyAsync(() -> {
      Optional<SimpleLock> held = lock(provider);
      held.ifPresent(SimpleLock::unlock);
      return held.isPresent();
    }, task -> new Thread(task).start()).join();
  }
}
