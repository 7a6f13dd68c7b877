import io.fencekv.Lease;
import java.io.StringReader;
import java.sql.BatchUpdateException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.postgresql.PGConnection;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/**
 * Does the same on a bare connection in the schema bare, and on a fenced one in the schema fenced.
 * It prints each case whose results, rows or number of starts differ.
 */
final class SameAsBare extends Worker {
  private static final String INSERT = "INSERT INTO @.items (id) VALUES (nextval('@.starts'))";

  private final List<Object> results = new ArrayList<>();
  private DataSource source;
  private Connection connection;
  private String schema;

  public static void main(String[] args) throws Exception {
    new SameAsBare().compare();
  }

  private Map<String, Step> cases() {
    Map<String, Step> all = new LinkedHashMap<>();
    all.put("statements", () -> send(INSERT, "SELECT 1 / 0", INSERT));
    all.put("procedure", () -> send("CALL @.work(false)"));
    all.put("procedure that commits", () -> send("CALL @.work(true)"));
    all.put("prepared procedure", () -> connection.prepareCall(sql("CALL @.work(true)")).execute());
    all.put("block that commits", () -> send("DO $$ BEGIN " + INSERT + "; COMMIT; END $$"));
    all.put("own 25001", () -> send("DO $$ BEGIN " + INSERT + "; RAISE SQLSTATE '25001'; END $$"));
    all.put("VACUUM", () -> send("VACUUM @.items; -- alone; really", INSERT));
    all.put("prepared VACUUM", () -> connection.prepareStatement(sql("VACUUM @.items")).execute());
    all.put("VACUUM in a script", () -> send(INSERT + "; VACUUM @.items"));
    all.put("VACUUM in a block", () -> send("DO $$ BEGIN " + INSERT + "; VACUUM; END $$"));
    all.put("index", () -> send("CREATE INDEX CONCURRENTLY ON @.items (id)"));
    all.put("script with COMMIT", () -> send(INSERT + "; COMMIT; " + INSERT));
    all.put("script in a transaction", () -> transaction(INSERT, "COMMIT; " + INSERT));
    all.put("BEGIN", () -> send("BEGIN", INSERT, "ROLLBACK", "BEGIN", INSERT, "COMMIT"));
    all.put("LOCK without a transaction", () -> send("LOCK @.items"));
    all.put("isolation", () -> transaction("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", INSERT));
    all.put("savepoint", () -> transaction("SAVEPOINT s", "SELECT 1 / 0", "ROLLBACK TO s", INSERT));
    all.put("resets", () -> send("RESET ALL", INSERT, "DISCARD ALL", INSERT));
    all.put("own name", this::changeName);
    all.put("new column", this::addColumn);
    all.put("batch", () -> failInBatch(1));
    all.put("long batch", () -> failInBatch(300)); // the driver commits it in parts
    all.put("updatable result", this::updateResult);
    all.put("COPY", () -> connection.unwrap(PGConnection.class).getCopyAPI()
        .copyIn(sql("COPY @.items (id) FROM STDIN"), new StringReader("7\n")));
    return all;
  }

  private void compare() throws Exception {
    DataSource bare = new DriverManagerDataSource(URL);
    try (Lease lease = lock(DAILY)) {
      for (var each : cases().entrySet()) {
        String want = observe(bare, "bare", each.getValue());
        String got = observe(lease.fence(bare), "fenced", each.getValue());
        if (!got.equals(want)) {
          System.out.println(each.getKey() + ": " + got);
        }
      }
    }
  }

  private String observe(DataSource from, String inSchema, Step step) throws SQLException {
    source = from;
    schema = inSchema;
    results.clear();
    try (Connection opened = source.getConnection()) {
      connection = opened;
      execute(opened, sql("DELETE FROM @.items; SELECT setval('@.starts', 1, false)"));
      String state = state(step);
      if (results.isEmpty() || !state.equals("00000")) {
        results.add(state);
      }
    }
    return results + read(source,
        sql("SELECT ' rows=' || count(*) || ' starts=' || nextval('@.starts') - 1 FROM @.items"));
  }

  private String sql(String text) {
    return text.replace("@", schema);
  }

  private void send(String... statements) {
    for (String statement : statements) {
      results.add(state(() -> execute(connection, sql(statement))));
    }
  }

  private void transaction(String... statements) throws SQLException {
    connection.setAutoCommit(false);
    send(statements);
    connection.commit();
  }

  private void changeName() throws SQLException {
    connection.setClientInfo("ApplicationName", "report");
    connection.setAutoCommit(false);
    send(INSERT, "SELECT 1 / 0", "ROLLBACK");
    transaction(INSERT);
  }

  private void addColumn() throws SQLException {
    try (var query = connection.prepareStatement(sql("SELECT * FROM @.items"))) {
      for (int i = 0; i < 6; i++) { // until the driver prepares it in the server
        query.executeQuery().close();
      }
      try (Connection other = source.getConnection()) { // the driver would notice its own ALTER
        results.add(state(() -> execute(other, sql("ALTER TABLE @.items ADD more int"))));
      }
      results.add(query.executeQuery().getMetaData().getColumnCount());
    }
  }

  private void failInBatch(int after) throws SQLException {
    try (var batch = connection.createStatement()) {
      for (int i = 0; i < after; i++) {
        batch.addBatch(sql(INSERT));
      }
      batch.addBatch(sql("UPDATE @.items SET id = id / 0"));
      batch.executeBatch();
    } catch (BatchUpdateException e) {
      results.add(e.getSQLState());
      results.add(Arrays.stream(e.getUpdateCounts()).filter(count -> count > 0).sum());
    }
  }

  private void updateResult() throws SQLException {
    send(INSERT, INSERT);
    try (var query =
        connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE)) {
      ResultSet rows = query.executeQuery(sql("SELECT id FROM @.items"));
      rows.next();
      rows.deleteRow();
    }
  }
}
