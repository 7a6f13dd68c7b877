import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Fencekv;
import io.fencekv.FencekvException;
import io.fencekv.Lease;
import io.fencekv.LockOptions;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Scanner;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Logger;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;

/** Runs each line of its input, and prints the SQLSTATE. Its subclasses add checks. */
class Worker {
  static final String DAILY = "reports/daily";
  static final String UPDATE = "UPDATE reports SET body = 'changed'";
  static final String URL = System.getenv("JDBC_URL");

  private final Fencekv kv = Fencekv.fromEnvironment();
  private DataSource shared = pool(4);
  private Lease held;
  private DataSource fenced;
  private Connection session;

  interface Step {
    void run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    Worker worker = URL.contains("postgresql") ? new OnPostgres() : new OnMariadb();
    for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
      System.out.println(state(() -> worker.run(input.nextLine())));
    }
  }

  private void run(String line) throws Exception {
    if (line.startsWith("check")) {
      getClass().getMethod(line).invoke(this);
      return;
    }
    if (line.startsWith("pool ")) {
      String[] words = line.split(" ");
      shared = filledPool(Integer.parseInt(words[1]), words[2]);
      return;
    }
    switch (line) {
      case "fence" -> fence(lock(DAILY));
      case "fence briefly" -> fenceBriefly(Duration.ofSeconds(1));
      case "borrow" -> fenced.getConnection().close();
      case "reconnect" -> session = fenced.getConnection();
      case "begin" -> session.setAutoCommit(false);
      case "commit" -> session.commit();
      case "gaps" -> expect(System.getenv("GAPS"), String.join("\n", gaps()));
      case "release" -> held.close();
      default -> execute(session, line);
    }
  }

  private void fence(Lease lease) throws SQLException {
    held = lease;
    fenced = lease.fence(shared);
    session = fenced.getConnection();
  }

  /**
   * Doubles the TTL until a lease lasts long enough to open a session. That can write until a
   * takeover, so a later loss on a busy machine changes nothing.
   */
  private void fenceBriefly(Duration ttl) throws SQLException {
    held = null;
    try {
      fence(kv.lock(DAILY, LockOptions.defaults().withTtl(ttl)));
    } catch (FencekvException | SQLException e) {
      if (held != null && held.isHeld() || ttl.toSeconds() > 30) {
        throw e;
      }
      fenceBriefly(ttl.multipliedBy(2));
    }
  }

  private List<String> gaps() throws Exception {
    try (Lease lease = lock(DAILY)) {
      return warnings(() -> lease.fence(shared)).stream()
          .map(warning -> warning.replaceFirst(".*? has a gap: ", "")).toList();
    }
  }

  static List<String> warnings(Step step) throws Exception {
    var warnings = new CopyOnWriteArrayList<String>();
    Logger log = Logger.getLogger("io.fencekv");
    log.setFilter(entry -> warnings.add(entry.getMessage()));
    try {
      step.run();
    } finally {
      log.setFilter(null);
    }
    return warnings;
  }

  /** Takes a lease so long that only the database notices when it is revoked. */
  Lease lock(String name) {
    return kv.lock(name, LockOptions.defaults().withTtl(Duration.ofHours(1)));
  }

  static HikariDataSource pool(int size) {
    HikariDataSource pool = new HikariDataSource();
    pool.setJdbcUrl(URL);
    pool.setMaximumPoolSize(size);
    pool.setMinimumIdle(0);
    return pool;
  }

  /** Opens all connections first, so that a slow machine doesn't make the pool look used up. */
  private static DataSource filledPool(int size, String url) throws SQLException {
    HikariDataSource pool = pool(size);
    pool.setJdbcUrl(url);
    List<Connection> all = new ArrayList<>();
    while (all.size() < size) {
      all.add(pool.getConnection());
    }
    for (Connection connection : all) {
      connection.close();
    }
    return pool;
  }

  static void execute(Connection connection, String sql) throws SQLException {
    try (var statement = connection.createStatement()) {
      statement.execute(sql);
    }
  }

  static void execute(DataSource source, String sql) {
    new JdbcTemplate(source).execute(sql);
  }

  static String read(DataSource source, String query) {
    return new JdbcTemplate(source).queryForObject(query, String.class);
  }

  static String state(Step step) {
    try {
      step.run();
      return "00000";
    } catch (Exception e) {
      e.printStackTrace();
      for (Throwable cause = e; cause != null; cause = cause.getCause()) {
        if (cause instanceof SQLException refusal) {
          return refusal.getSQLState();
        }
      }
      return e.getClass().getSimpleName();
    }
  }

  static void expect(Object want, Object got) {
    if (!Objects.equals(want, got)) {
      throw new AssertionError("got " + got + ", want " + want);
    }
  }
}
