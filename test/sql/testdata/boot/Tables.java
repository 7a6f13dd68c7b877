package boot;

import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.RunOptions;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import java.io.IOException;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.stream.Stream;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.task.AsyncTaskExecutor;
import org.springframework.core.task.TaskDecorator;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application with JPA. One lock protects notes, and drafts, which the pool may change. */
@SuppressWarnings("try")
final class Tables extends Cases {
  private static final String LOCK = "shedlock/notes";

  private final ConfigurableApplicationContext app = serve();
  private final Jobs jobs = app.getBean(Jobs.class);
  private final EntityManager entities = app.getBean(EntityManager.class);
  private final Fencekv client = app.getBean(Fencekv.class);
  private final JdbcTemplate jdbc = app.getBean(JdbcTemplate.class);

  @Entity(name = "drafts")
  static class Draft {
    @Id
    private String id;
    private String body;

    static Draft of(String id) {
      var draft = new Draft();
      draft.id = id;
      return draft;
    }
  }

  /** In this order, the transaction would begin before the lock. */
  @EnableTransactionManagement
  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  @EnableAutoConfiguration
  @Import({Jobs.class, Page.class})
  static class Application {
    @Bean
    TaskDecorator leases() {
      return Lease::wrapCurrent;
    }
  }

  static class Jobs {
    @Transactional
    @SchedulerLock(name = "notes")
    public void fenced(Step work) throws Exception {
      work.run();
    }

    @Transactional
    @SchedulerLock(name = "undeclared")
    public void undeclared(Step work) throws Exception {
      work.run();
    }

    @Transactional
    @SchedulerLock(name = "unprotected")
    public void unprotected() {}

    @SchedulerLock(name = "bare")
    public void declaredWithOtherPrefix() {}

    @Transactional
    public void transaction(Step work) throws Exception {
      work.run();
    }

    @Transactional(propagation = Propagation.NOT_SUPPORTED)
    public void suspended(Step work) throws Exception {
      work.run();
    }
  }

  @RestController
  static class Page {
    @Autowired
    private Jobs jobs;
    @Autowired
    private JdbcTemplate jdbc;

    @GetMapping("/note")
    String note() {
      return Thread.currentThread() + failureOf(() -> {
        jobs.undeclared(() -> jdbc.execute("SELECT 1"));
        jobs.fenced(() -> jdbc.update("INSERT INTO notes VALUES ('request')"));
        jobs.transaction(() -> jdbc.execute("SELECT 1"));
      });
    }
  }

  public void onlyFencedJobsWrite() throws Exception {
    Step write = () -> jdbc.update("INSERT INTO notes VALUES ('job')");
    fails(System.getenv("REFUSAL"), () -> jobs.undeclared(write));
    jobs.fenced(write);
    expect(1, count("notes", "job"));
    jobs.fenced(() -> entities.persist(Draft.of("fenced")));
    jobs.undeclared(() -> entities.persist(Draft.of("undeclared")));
    expect(2, count("drafts", "fenced") + count("drafts", "undeclared"));
  }

  public void decoratedTasksHaveTheToken() throws Exception {
    var executor = app.getBean("applicationTaskExecutor", AsyncTaskExecutor.class);
    jobs.fenced(() -> executor.submit(() -> jdbc.update("INSERT INTO notes VALUES ('a')")).get());
    expect(1, count("notes", "a"));
  }

  public void wrongDeclarations() {
    fails("remove it from fencekv.fenced-locks", jobs::unprotected);
    fails("the job's lock is shedlock/bare", jobs::declaredWithOtherPrefix);
  }

  public void jobOutlastsItsLock() throws Exception {
    fails("lease is closed", () -> jobs.fenced(() -> {
      jdbc.update("INSERT INTO notes VALUES ('slow')");
      LockExtender.extendActiveLock(Duration.ofMillis(100), Duration.ZERO);
      shell("fencekv lock " + LOCK + " --wait 1m -- true");
      fails("extend", () -> LockExtender.extendActiveLock(Duration.ofHours(1), Duration.ZERO));
      entities.persist(Draft.of("slow"));
    }));
    expect(0, count("notes", "slow") + count("drafts", "slow"));
  }

  public void lockInsideTransaction() {
    Step write = () -> entities.persist(Draft.of("inside"));
    Step locked = () -> {
      try (Lease lease = client.lock(LOCK)) {
        write.run();
      }
    };
    Step once = () -> client.runOnce("once/a", RunOptions.number(1), lease -> write.run());
    for (Step step : List.of(locked, once, () -> jobs.fenced(write))) {
      String failure = failureOf(() -> jobs.transaction(step));
      expect(0, count("drafts", "inside"));
      has("Take the lock first", failure);
    }
  }

  public void lockInSuspendedTransaction() {
    String failure = failureOf(() -> jobs.transaction(() -> {
      Draft draft = entities.merge(Draft.of("suspended"));
      jobs.suspended(() -> jobs.fenced(() -> draft.body = "late"));
    }));
    expect(List.of(), jdbc.queryForList("SELECT id FROM drafts WHERE body = 'late'"));
    has("Take the lock first", failure);
  }

  public void openInView() throws Exception {
    has("Set spring.jpa.open-in-view=false", get(app, "/note"));
    expect(0, count("notes", "request"));
    try (var mended = serve("spring.jpa.open-in-view=false")) {
      String response = get(mended, "/note");
      has("VirtualThread", response);
      has("success", response);
    }
    expect(1, count("notes", "request"));
  }

  public void staysBootsPool() throws Exception {
    expect(1, count("notes", "migrated"));
    expect(4, app.getBean(HikariDataSource.class).getMaximumPoolSize());
    has("\"value\":4", get(app, "/actuator/metrics/hikaricp.connections.max"));
    has("\"fencekv\":{", get(app, "/actuator/health"));
  }

  public void staysUpWithoutTheCluster() throws Exception {
    try (var cutOff = serve("fencekv.addr=" + System.getenv("UNAVAILABLE"))) {
      has("DEGRADED", get(cutOff, "/actuator/health")); // get needs the status 200
    }
  }

  private static ConfigurableApplicationContext serve(String... more) {
    var settings = Stream.of("spring.main.web-application-type=servlet", "server.port=0",
        "server.address=127.0.0.1", "spring.threads.virtual.enabled=true",
        "spring.datasource.hikari.maximum-pool-size=4", "spring.flyway.baseline-on-migrate=true",
        "spring.flyway.locations=filesystem:migrations",
        "management.endpoints.web.exposure.include=health,metrics",
        "management.endpoint.health.show-details=always",
        "fencekv.unfenced=shedlock/undeclared,shedlock/bare",
        "fencekv.fenced-locks=shedlock/unprotected,jobs/bare,once/," + LOCK);
    return start(Application.class,
        Stream.concat(settings, Stream.of(more)).toArray(String[]::new));
  }

  private static String get(ApplicationContext server, String path) throws IOException {
    String port = server.getEnvironment().getProperty("local.server.port");
    try (var body = URI.create("http://127.0.0.1:" + port + path).toURL().openStream()) {
      return new String(body.readAllBytes(), StandardCharsets.UTF_8);
    }
  }

  private int count(String table, String id) {
    return jdbc.queryForList("SELECT id FROM " + table + " WHERE id = ?", id).size();
  }
}
