package boot;

import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Fencekv;
import io.fencekv.spring.FencekvAutoConfiguration;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;

/** What ShedLock expects of a provider, for jobs that aren't fenced. */
final class Locks extends Cases {
  private static final Duration HOUR = Duration.ofHours(1);
  private static final Duration BRIEF = Duration.ofSeconds(3);

  private final ApplicationContext app = start(Imports.Plain.class);
  private final Fencekv client = app.getBean(Fencekv.class);

  @Import(Imports.Plain.class)
  static class WithOldProvider {
    @Bean
    LockProvider old() {
      return times -> Optional.empty();
    }

    @Bean
    DataSource dataSource() {
      return new HikariDataSource();
    }
  }

  /** A company's library, which declares its provider after the starter has. */
  @AutoConfiguration(after = FencekvAutoConfiguration.class)
  static class Library {
    @Bean
    @Primary
    LockProvider preferred() {
      return times -> Optional.empty();
    }

    @Bean
    DataSource dataSource() {
      return new HikariDataSource();
    }
  }

  @ImportAutoConfiguration({FencekvAutoConfiguration.class, Library.class})
  static class WithLibrary {}

  public void excludesUntilUnlocked() {
    for (String name : List.of("plain", "Shop.bill() für 100%")) {
      SimpleLock held = lock(name, HOUR, Duration.ZERO).orElseThrow();
      expect(false, runs(name));
      expect(true, runs("another"));
      Thread.currentThread().interrupt();
      held.unlock();
      expect(true, Thread.interrupted());
      expect(true, runs(name));
    }
  }

  public void unlocksDespiteAnInterruptInTheMiddle() {
    Thread job = Thread.currentThread();
    for (int micros = 100; micros < 4000; micros += 200) {
      SimpleLock held = lock("interrupted", HOUR, Duration.ZERO).orElseThrow();
      Executor later = CompletableFuture.delayedExecutor(micros, TimeUnit.MICROSECONDS);
      CompletableFuture<Void> interrupt = CompletableFuture.runAsync(job::interrupt, later);
      held.unlock();
      interrupt.join();
      expect(true, Thread.interrupted());
      expect(true, runs("interrupted"));
    }
  }

  public void locksAtLeast() throws Exception {
    Instant end = ClockProvider.now().plus(BRIEF);
    lock("least", HOUR, BRIEF).orElseThrow().unlock();
    await(() -> runs("least"));
    expect(false, Instant.now().isBefore(end));
  }

  public void locksAtMostUnlessExtended() throws Exception {
    SimpleLock extended = lock("extended", BRIEF, Duration.ZERO).orElseThrow()
        .extend(HOUR, Duration.ZERO).orElseThrow();
    SimpleLock late = lock("most", BRIEF, Duration.ZERO).orElseThrow();
    await(() -> lock("most", HOUR, Duration.ZERO).isPresent());
    late.unlock();
    expect(false, runs("most"));
    expect(false, runs("extended"));
    extended.unlock();
    expect(true, runs("extended"));
  }

  public void outlastsItsLease() throws Exception {
    SimpleLock held = lock("lost", HOUR, Duration.ZERO).orElseThrow();
    shell("fencekv locks revoke shedlock/lost --yes");
    expect(false, runs("lost"));
    held.unlock();
    expect(true, runs("lost"));
  }

  public void keepsAlive() throws Exception {
    try (var kept = start(Imports.Plain.class, "fencekv.shedlock-keep-alive=true")) {
      SimpleLock held = kept.getBean(LockProvider.class).lock(new LockConfiguration(
          ClockProvider.now(), "kept", Duration.ofSeconds(30), Duration.ZERO)).orElseThrow();
      Instant first = Instant.parse(client.get("shedlock/kept").orElseThrow().text());
      await(() -> Instant.parse(client.get("shedlock/kept").orElseThrow().text()).isAfter(first));
      expect(false, runs("kept"));
      held.unlock();
      await(() -> runs("kept"));
    }
  }

  public void operatorFreesIt() throws Exception {
    lock("early", HOUR, HOUR).orElseThrow().unlock();
    shell("fencekv lock shedlock/early -- fencekv delete shedlock/early");
    expect(true, runs("early"));
  }

  public void keepsForeignKeys() {
    client.put("shedlock/foreign", "a setting");
    fails("holds no time", () -> runs("foreign"));
    expect("a setting", client.get("shedlock/foreign").orElseThrow().text());
    client.tryLock("shedlock/foreign").orElseThrow().close();
  }

  public void noticesAnOldProvider() {
    for (Class<?> application : List.of(WithOldProvider.class, WithLibrary.class)) {
      start(application).close();
      fails("Remove that bean", () -> start(application, "fencekv.fenced-locks=shedlock/a"));
    }
  }

  private Optional<SimpleLock> lock(String name, Duration atMost, Duration atLeast) {
    return app.getBean(LockProvider.class)
        .lock(new LockConfiguration(ClockProvider.now(), name, atMost, atLeast));
  }

  private boolean runs(String name) {
    Optional<SimpleLock> held = lock(name, HOUR, Duration.ZERO);
    held.ifPresent(SimpleLock::unlock);
    return held.isPresent();
  }
}
