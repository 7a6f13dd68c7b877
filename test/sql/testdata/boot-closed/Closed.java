package boot;

import jakarta.persistence.EntityManager;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.Semaphore;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;

/** The guide's two pools, in a web application whose job and requests save with the same code. */
final class Closed extends Cases {
  private static final String LOCK = "shedlock/notes";
  private static final Semaphore RESPONSES = new Semaphore(0);

  private final ApplicationContext app = start(Application.class, "server.port=0",
      "server.address=127.0.0.1", "spring.main.web-application-type=servlet",
      "spring.flyway.baseline-on-migrate=true", "spring.flyway.enabled=" + isPostgres(),
      "fencekv.fenced-locks=" + LOCK);
  private final Gaps.Jobs jobs = app.getBean(Gaps.Jobs.class);
  private final Drafts drafts = app.getBean(Drafts.class);
  private final Executor executor = app.getBean("applicationTaskExecutor", Executor.class);

  @EnableSchedulerLock(defaultLockAtMostFor = "1h")
  @EnableAutoConfiguration
  @Import({Pools.class, Gaps.Jobs.class, Drafts.class})
  static class Application {}

  @RestController
  static class Drafts {
    @Autowired
    private EntityManager entities;

    @Transactional
    @GetMapping("/save/{id}")
    public void save(@PathVariable("id") String id) {
      entities.persist(Tables.Draft.of(id));
    }

    @GetMapping("/echo/{id}")
    public String echo(@PathVariable("id") String id) throws InterruptedException {
      RESPONSES.acquire();
      return id;
    }
  }

  public void requestWritesWithoutAToken() {
    fetch("/save/request").join();
    expect(1, count("request"));
  }

  public void jobWaitsAndThenWrites() throws Exception {
    RESPONSES.release();
    jobs.fenced(() -> {
      drafts.save(fetch("/echo/waited").join());
      CompletableFuture.runAsync(() -> drafts.save("task"), executor).join();
    });
    expect(2, count("waited") + count("task"));
  }

  public void lateStageIsRefused() {
    fails(System.getenv("REFUSAL"), () -> jobs.fenced(() -> {
      var saved = fetch("/echo/late").thenAcceptAsync(drafts::save, executor);
      shell("fencekv locks revoke " + LOCK + " --yes");
      RESPONSES.release();
      saved.join();
    }));
    expect(0, count("late"));
  }

  /** In MySQL, Flyway would need a third account. */
  private static boolean isPostgres() {
    return System.getenv("JOBS_URL").startsWith("jdbc:postgresql:");
  }

  private CompletableFuture<String> fetch(String path) {
    String port = app.getEnvironment().getProperty("local.server.port");
    var request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path)).build();
    return HttpClient.newHttpClient().sendAsync(request, HttpResponse.BodyHandlers.ofString())
        .thenApply(HttpResponse::body);
  }

  private int count(String id) {
    return app.getBean(JdbcTemplate.class).queryForList("SELECT id FROM drafts WHERE id = ?", id)
        .size();
  }
}
