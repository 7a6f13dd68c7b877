import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Fencekv;
import io.fencekv.Lease;
import io.fencekv.LeaseAwareDataSource;
import io.fencekv.RunOptions;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.support.JdbcUtils;
import org.springframework.jdbc.support.SQLErrorCodesFactory;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;

/** Is like Worker, but reaches the database only through the beans that it got at its start. */
@SuppressWarnings("try")
final class SpringWorker extends Worker {
  private static final boolean POSTGRES = URL.contains("postgresql");
  private static final String NO_TOKEN = POSTGRES ? "FK428" : "42000";
  private static final String OK = "00000";

  private final AnnotationConfigApplicationContext context =
      new AnnotationConfigApplicationContext(Shop.class);
  private final DataSource source = context.getBean(DataSource.class);
  private final JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
  private final Shop.Service service = context.getBean(Shop.Service.class);
  private final PlatformTransactionManager manager =
      context.getBean(PlatformTransactionManager.class);
  private Lease job;
  private TransactionStatus transaction;

  public static void main(String[] args) {
    var worker = new SpringWorker();
    for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
      System.out.println(state(() -> worker.step(input.nextLine())));
    }
  }

  private void step(String line) throws Exception {
    if (line.startsWith("check")) {
      getClass().getMethod(line).invoke(this);
      return;
    }
    switch (line) {
      case "fence" -> job = lock(DAILY);
      case "begin" -> transaction = manager.getTransaction(new DefaultTransactionDefinition());
      case "commit" -> manager.commit(transaction);
      case "transaction" -> service.required(() -> write("late"));
      case "batch" -> jdbc.batchUpdate("UPDATE reports SET body = ?",
          List.of(new Object[] {"late"}, new Object[] {"later"}));
      case "forget errors" -> forgetErrorCodes();
      case "short timeout" -> source.unwrap(HikariDataSource.class).setConnectionTimeout(4000);
      case "release" -> job.close();
      default -> jdbc.execute(line);
    }
  }

  private void write(String body) {
    jdbc.update("UPDATE reports SET body = ?", body);
  }

  private String body() {
    return jdbc.queryForObject("SELECT body FROM reports", String.class);
  }

  private void fail(String body) {
    write(body);
    throw new IllegalStateException("the work has failed");
  }

  /** Spring looks the codes up at its first SQL error, and keeps the result even if that fails. */
  private void forgetErrorCodes() {
    SQLErrorCodesFactory.getInstance().unregisterDatabase(source);
    jdbc.setExceptionTranslator(null);
  }

  public void checkErrorCodes() throws Exception {
    if (POSTGRES) {
      var duplicate = new SQLException("duplicate", "23505");
      expect(DuplicateKeyException.class,
          jdbc.getExceptionTranslator().translate("insert", "", duplicate).getClass());
    } else { // Spring 4.3 has no codes for MariaDB, so repeat its lookup
      expect(OnMariadb.MYSQL ? "MySQL" : "MariaDB",
          JdbcUtils.extractDatabaseMetaData(source, "getDatabaseProductName"));
    }
  }

  public void checkFirstErrorAfterLease() throws Exception {
    forgetErrorCodes();
    try (Lease lease = lock(DAILY)) {
      expect("08003", state(() -> service.required(() -> {
        write("outlives the lease");
        CompletableFuture.runAsync(lease::close).join();
        write("after the lease");
      })));
      checkErrorCodes();
      DataSource unused = ((LeaseAwareDataSource) source).forLocks(name -> true);
      try (Connection ended = unused.getConnection()) {
        expect(POSTGRES, ended.getMetaData().getDatabaseProductName().equals("PostgreSQL"));
        expect("FK410", state(ended::createStatement));
        expect("FK410", state(ended::commit));
        expect("FK410", state(() -> ended.unwrap(Connection.class)));
        expect("FK410", state(() -> ended.getMetaData().getConnection()));
        expect(false, ended.isValid(1));
      }
    }
  }

  public void checkTransactions() throws Exception {
    try (Lease lease = lock(DAILY)) {
      service.required(() -> write("committed"));
      expect("IllegalStateException", state(() -> service.required(() -> fail("rolled back"))));
      expect("committed", service.readOnly(this::body));
      expect(OnMariadb.MYSQL ? "S1009" : "25006",
          state(() -> service.readOnly(() -> "" + jdbc.update(UPDATE))));
      service.required(() -> {
        state(() -> service.nested(() -> fail("before the savepoint's rollback")));
        expect("committed", body());
        write("after it");
      });
      expect("after it", body());
      expect("after it", read(lease.fence(source), "SELECT body FROM reports"));
    }
  }

  public void checkRunOnce() {
    try (var kv = Fencekv.fromEnvironment()) {
      for (String body : List.of("first", "repeated")) {
        kv.runOnce(DAILY, RunOptions.number(1), lease -> service.required(() -> write(body)));
      }
      expect("IllegalStateException", state(() -> kv.runOnce(DAILY, RunOptions.number(2),
          lease -> service.required(() -> fail("failed")))));
    }
    expect("first", body());
    expect(NO_TOKEN, state(() -> write("after the runs")));
  }

  public void checkWithoutLease() throws Exception {
    try (Lease lease = lock(DAILY)) {
      write("of the holder");
      CompletableFuture.runAsync(this::workWithoutLease, task -> new Thread(task).start()).get();
    }
    workWithoutLease();
    expect(4, source.unwrap(HikariDataSource.class).getMaximumPoolSize());
  }

  private void workWithoutLease() {
    expect("of the holder", body());
    expect(NO_TOKEN, state(() -> write("without a lease")));
    service.required(() -> jdbc.update("INSERT INTO drafts VALUES (1)"));
  }

  public void checkTransactionBeforeLock() throws Exception {
    String drafts = read(source, "SELECT COUNT(*) FROM drafts");
    expect("25001", state(() -> service.required(() -> {
      jdbc.update("INSERT INTO drafts VALUES (1)");
      try (Lease lease = lock(DAILY)) {
        service.requiresNew(() -> write("on its own"));
        write("in the older transaction");
      }
    })));
    expect("on its own", body());
    expect(drafts, read(source, "SELECT COUNT(*) FROM drafts"));
  }

  public void checkTransactionAfterLease() throws Exception {
    String before = body();
    Lease lease = lock(DAILY);
    expect("08003", state(() -> service.required(() -> {
      write("outlives the lease");
      lease.close();
      expect("08003", state(() -> write("after the lease")));
    })));
    expect(before, body());
  }

  public void checkNestedLocks() throws Exception {
    try (Lease outer = lock(DAILY)) {
      try (Lease inner = lock("others")) {
        jdbc.update("DELETE FROM others");
        expect(POSTGRES ? OK : NO_TOKEN, state(() -> write("under both")));
      }
      service.required(() -> {
        try (Lease inner = lock("others")) {
          expect("25001", state(() -> jdbc.update("DELETE FROM others")));
        }
        write("under the outer one");
      });
      expect("under the outer one", body());
      try (Lease inner = lock("others"); Connection both = source.getConnection()) {
        CompletableFuture.runAsync(outer::close).get();
        expect("08003", state(() -> execute(both, "DELETE FROM others")));
        expect("FK410", state(() -> jdbc.update("DELETE FROM others")));
      }
    }
  }

  /** The pool's own account could change drafts. */
  public void checkEndedLease() throws Exception {
    Step draft = () -> jdbc.update("INSERT INTO drafts VALUES (1)");
    Runnable straggler;
    try (Lease lease = lock(DAILY)) {
      straggler = lease.wrap(() -> expect("FK410", state(draft)));
      CompletableFuture.runAsync(lease::close).get();
      expect("FK410", state(draft));
      try (Lease again = lock(DAILY)) {
        write("with the next lease");
      }
      expect("FK410", state(draft));
    }
    straggler.run();
    expect(OK, state(draft));

    expect("LeaseLostException", state(() -> {
      var other = Fencekv.fromEnvironment();
      try (Lease lease = other.lock("others")) {
        other.close(); // loses its leases
        expect("FK410", state(draft));
      }
    }));
    expect(OK, state(draft));
  }

  public void checkOtherThreads() throws Exception {
    var executor = new ThreadPoolTaskExecutor(); // has one thread
    executor.setTaskDecorator(Lease::wrapCurrent);
    executor.initialize();
    try {
      try (Lease lease = lock(DAILY)) {
        executor.submit(() -> service.required(() -> write("decorated"))).get();
        expect("decorated", body());
        lease.wrap(() -> write("in the caller")).run();
        write("still under the lease");

        lease.detach();
        expect(NO_TOKEN, state(() -> write("detached")));
        expect(1, executor.submit(lease.wrap(() -> jdbc.update(UPDATE))).get());
        expect(NO_TOKEN, state(() -> executor.submit(() -> write("left over")).get()));
      }
    } finally {
      executor.shutdown();
    }
  }

  public void checkUnrelatedLock() throws Exception {
    DataSource chosen = ((LeaseAwareDataSource) source).forLocks(DAILY::equals);
    try (Lease lease = lock(DAILY); Lease unrelated = lock("unprotected")) {
      expect("FK404", state(this::body));
      execute(chosen, UPDATE);
    }
  }

  public void checkShutdown() throws Exception {
    HikariDataSource pool = source.unwrap(HikariDataSource.class);
    context.close();
    expect(true, pool.isClosed());
  }
}
