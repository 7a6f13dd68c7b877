import io.fencekv.Lease;
import java.io.StringReader;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.Savepoint;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import javax.sql.DataSource;
import org.postgresql.PGConnection;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;

final class OnPostgres extends OnAnyDatabase {
  private interface Use {
    void run(Connection connection) throws Exception;
  }

  @Override
  void expectNoToken(DataSource pool) {
    execute(pool, "ROLLBACK"); // must not bring it back
    expect("FK428", state(() -> execute(pool, UPDATE)));
  }

  public void checkWaysToClose() throws Exception {
    List<Use> endings = List.of(
        Connection::close,
        c -> c.createStatement().getConnection().close(),
        c -> c.prepareCall("SELECT").executeQuery().getStatement().getConnection().close(),
        c -> c.getMetaData().getSchemas().getStatement().getConnection().close(),
        c -> c.unwrap(Connection.class).close(),
        c -> {
          c.setAutoCommit(false);
          expect("22012", state(() -> execute(c, "SELECT 1 / 0")));
          c.close();
        },
        c -> {
          execute(c, "BEGIN");
          c.close();
        });
    try (var pool = pool(1); Lease lease = lock(DAILY)) {
      DataSource fenced = lease.fence(pool);
      List<Object> before = identify(pool);
      for (Use ending : endings) {
        Connection connection = fenced.getConnection();
        execute(connection, UPDATE);
        ending.run(connection);
        expectNoToken(pool);
        expect(before, identify(pool));
      }
    }
  }

  private static List<Object> identify(DataSource pool) throws Exception {
    try (Connection c = pool.getConnection()) {
      return List.of(c.unwrap(PGConnection.class), c.getClientInfo("ApplicationName"));
    }
  }

  public void checkFailedCleanUp() throws Exception {
    try (var pool = pool(1); Lease lease = lock(DAILY)) {
      try (Connection connection = lease.fence(pool).getConnection()) {
        execute(connection, "SET ROLE limited"); // it may not call set_config
      }
      expectNoToken(pool);
    }
  }

  /** With tokens in PGAPPNAME, only the short form of the name fits. */
  public void checkNested() throws Exception {
    try (var pool = pool(1); Lease outer = lock(DAILY)) {
      pool.addDataSourceProperty("ApplicationName", "it's " + "long".repeat(15));
      DataSource first = outer.fence(pool);
      try (Lease inner = lock("others"); Connection both = inner.fence(first).getConnection()) {
        execute(both, UPDATE);
        copy(both);
        String shown = read(new SingleConnectionDataSource(both, true), "SHOW application_name");
        expect(System.getenv("PGAPPNAME") != null, shown.endsWith("+17371219599201"));
      }
      execute(first, UPDATE);
      expect("FK409", state(() -> execute(first, "DELETE FROM others")));
    }
  }

  private static void copy(Connection connection) throws Exception {
    connection.unwrap(PGConnection.class).getCopyAPI()
        .copyIn("COPY others FROM STDIN", new StringReader("1\n"));
  }

  public void checkCopyInTransactions() throws Exception {
    try (var pool = pool(1); Lease lease = lock("others");
        Connection c = lease.fence(pool).getConnection()) {
      c.setAutoCommit(false);
      for (int i = 0; i < 2; i++) {
        copy(c);
        c.commit();
      }
    }
  }

  /** PGAPPNAME has the token for the table reports. */
  public void checkOuterToken() throws Exception {
    try (var pool = pool(1); Lease lease = lock("others")) {
      execute(lease.fence(pool), UPDATE);
    }
  }

  /** Behind any pooler, showing the token must not change what JDBC promises. */
  public void checkStatements() throws Exception {
    try (var pool = pool(2); Lease lease = lock("others");
        Connection c = lease.fence(pool).getConnection()) {
      DataSource same = new SingleConnectionDataSource(c, true);
      execute(c, "DELETE FROM others; DO $$ DECLARE n int; BEGIN PERFORM '; COMMIT'; END $$");
      int rows = 1000;
      try (var insert = c.prepareStatement("INSERT INTO others VALUES (1000 / ?)")) {
        for (int first : List.of(1, -900)) { // the second batch fails after the driver has synced
          for (int i = first; i < first + 1000; i++) {
            insert.setInt(1, i);
            insert.addBatch();
          }
          try {
            insert.executeBatch();
          } catch (BatchUpdateException e) {
            rows += Arrays.stream(e.getUpdateCounts()).filter(count -> count > 0).sum();
          }
        }
      }
      expect(String.valueOf(rows), read(pool, "SELECT count(*) FROM others"));
      var inPages = new JdbcTemplate(same);
      inPages.setFetchSize(10);
      expect(rows, inPages.queryForList("DELETE FROM others RETURNING id").size());
      try (var query = c.createStatement()) {
        query.setFetchSize(10);
        expect("22012", state(() -> query.execute("SELECT 1 / 0")));
        expect(10, query.getFetchSize());
      }
      execute(c, "VACUUM others");

      c.setAutoCommit(false);
      execute(c, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
      expect("serializable", read(same, "SHOW transaction_isolation"));
      c.commit();
      Savepoint first = c.setSavepoint();
      expect("22012", state(() -> execute(c, "SELECT 1 / 0")));
      c.rollback(first);
      execute(c, "SAVEPOINT second");
      expect("22012", state(() -> execute(c, "SELECT 1 / 0")));
      execute(c, "ROLLBACK TO second");
      execute(c, "COMMIT");
      execute(c, "INSERT INTO others VALUES (1)");
      c.commit();
      copy(c);
      c.commit();
      c.setReadOnly(true);
      expect("25006", state(() -> execute(c, "DELETE FROM others")));
      expect("2", read(pool, "SELECT count(*) FROM others"));
    }
  }

  /** Trying the pool out must neither swallow the program's notifications, nor add any. */
  public void checkNotifications() throws Exception {
    for (boolean listens : List.of(true, false)) {
      try (var pool = pool(2); Lease lease = lock("others")) {
        if (listens) {
          execute(pool, "LISTEN news; NOTIFY news");
        }
        try (Connection c = lease.fence(pool).getConnection()) {
          expect(listens ? "1" : "0", read(new SingleConnectionDataSource(c, true),
              "SELECT count(*) FROM pg_listening_channels()"));
          expect(listens ? 1 : 0, c.unwrap(PGConnection.class).getNotifications().length);
          copy(c);
        }
      }
    }
  }

  /** Without a second connection, a direct one still shows the token itself, lease after lease. */
  public void checkNoSecondConnection() throws Exception {
    try (var pool = pool(2); Connection taken = pool.getConnection()) {
      for (DataSource source : List.of(pool, pool, new SingleConnectionDataSource(taken, true))) {
        try (Lease lease = lock("others"); Connection c = lease.fence(source).getConnection()) {
          copy(c);
        }
      }
    }
  }

  public void checkPartialBatch() throws Exception {
    expect(false, rowsAfterFailedBatch().equals("0"));
  }

  private String rowsAfterFailedBatch() throws Exception {
    try (var pool = pool(1); Lease lease = lock("others")) {
      try (Connection c = lease.fence(pool).getConnection(); var batch = c.createStatement()) {
        execute(c, "DELETE FROM others");
        for (int i = -300; i <= 0; i++) { // the driver commits so many in parts
          batch.addBatch("INSERT INTO others VALUES (1 / " + i + ")");
        }
        expect("22012", state(batch::executeBatch));
      }
      return read(pool, "SELECT count(*) FROM others");
    }
  }

  public void checkOutsideTransactions() throws Exception {
    expect("00000 00000 00000", outsideTransactions());
  }

  public void checkOnlyInTransactions() throws Exception {
    expect("FK428 2D000 0A000", outsideTransactions());
  }

  /** Returns the states of the work for which the session itself needs the token. */
  private String outsideTransactions() throws Exception {
    List<Use> uses = List.of(
        OnPostgres::copy,
        c -> execute(c, "DO $$ BEGIN DELETE FROM others; COMMIT; DELETE FROM others; END $$"),
        c -> {
          execute(c, "/* one */ BEGIN");
          execute(c, "INSERT INTO others VALUES (1)");
          execute(c, "ROLLBACK");
          expect(0, c.createStatement().executeUpdate("DELETE FROM others"));
        });
    List<String> states = new ArrayList<>();
    try (var pool = pool(1); Lease lease = lock("others")) {
      for (Use use : uses) {
        try (Connection connection = lease.fence(pool).getConnection()) {
          states.add(state(() -> use.run(connection)));
        }
        expect("FK428", state(() -> execute(pool, "DELETE FROM others")));
      }
    }
    return String.join(" ", states);
  }
}
