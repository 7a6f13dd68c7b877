package io.fencekv;

import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import javax.sql.DataSource;

/** Logs in with the account that MySQL or MariaDB makes for the token. */
final class MysqlGuard implements SqlGuard {
  /** The errors for a procedure that is missing, or that this account may not call. */
  private static final Set<Integer> NO_PROCEDURE = Set.of(1049, 1305, 1370);
  private static final int WARN_AT_TRY = 3;

  private final Lease lease;
  private final Platform platform;
  private final String storeId;
  private final DataSource pool;
  private final DataSourceFactory factory; // null if the pool itself must log in as the holder

  private volatile String account;
  private volatile String password;
  private volatile DataSource holders; // what the factory has made

  MysqlGuard(Lease lease, DataSource pool, DataSourceFactory factory) {
    this.lease = lease;
    this.platform = lease.caller().platform();
    this.storeId = lease.storeId();
    this.pool = pool;
    this.factory = factory != null ? factory : HikariCopy.of(pool).orElse(null);
  }

  @Override
  public Optional<String> findBypass() throws SQLException {
    return Sql.once(pool, connection -> {
      checkNoTransaction(connection);
      connection.setAutoCommit(true);
      return MysqlGaps.read(connection, procedure()).findOwnRight(connection);
    });
  }

  @Override
  public String register() throws SQLException {
    for (int tries = 1; true; tries++) {
      try {
        List<String> row = call("register");
        account = row.get(0);
        password = row.get(1);
        return row.get(2);
      } catch (SQLException e) {
        if (NO_PROCEDURE.contains(e.getErrorCode())) {
          throw new SQLException("the lock protects no table, or this account is not its "
              + "runner\nRun fencekv mysql protect TABLE --lock NAME --runner USER.",
              "FK404", e);
        }
        boolean sessionsAreEnding = Sql.state(e).equals("FK503");
        if (!sessionsAreEnding || !lease.isHeld() || !Sql.pause(100)) {
          throw e;
        }
        if (tries == WARN_AT_TRY) {
          Log.warn(lease + " is still waiting for the database", e);
        }
      }
    }
  }

  @Override
  public void start() throws SQLException {
    try {
      if (factory != null) {
        DataSource created = factory.create(account, password);
        if (created == null || created == pool) {
          throw new SQLException("the factory returned no new data source");
        }
        holders = created;
        CallersTransaction.checkNotJoined(created);
      }
      borrow(List.of()).connection().close();
    } catch (SQLException | UnsupportedOperationException e) {
      throw new SQLException("the token is registered, but its account can't log in: " + e
          + "\nIf the data source can't change its account, pass fence a "
          + "DataSourceFactory.", "28000", e);
    }
  }

  @Override
  public List<String> gaps() throws SQLException {
    return Sql.once(pool, connection -> MysqlGaps.read(connection, procedure()).sentences());
  }

  /** An account belongs to one lock, and has no rights on the tables of others. */
  @Override
  public Loan borrow(List<Long> tokens) throws SQLException {
    Connection connection =
        factory == null ? pool.getConnection(account, password) : holders.getConnection();
    try {
      // Some pools ignore the account that they are given. Theirs would never be fenced.
      String user = Sql.limited(connection, c -> Sql.row(c, "SELECT CURRENT_USER()")).get(0);
      if (!user.startsWith(account + "@")) {
        throw new SQLException(
            "the data source logged in as " + user + ", not as " + account, "28000");
      }
    } catch (SQLException | RuntimeException | Error e) {
      try (connection) {
        throw e;
      }
    }
    return new Loan(connection, used -> {
      if (!used.getAutoCommit()) {
        used.rollback();
      }
      return null;
    }, Interceptor.NONE);
  }

  @Override
  public void retire() throws SQLException {
    try {
      if (holders instanceof AutoCloseable closeable) {
        closeable.close();
      }
    } catch (Exception e) {
      Log.warn("can't close the pool of " + account, e);
    }
    call("retire");
  }

  private List<String> call(String action) throws SQLException {
    String sql = "CALL " + procedure() + "(?, ?, ?)";
    return Sql.retry(platform, pool, connection -> {
      checkNoTransaction(connection);
      connection.setAutoCommit(true);
      return Sql.row(connection, sql, action, lease.token(), storeId);
    });
  }

  /** Only MariaDB has a variable for this, but both refuse the statement inside a transaction. */
  private static void checkNoTransaction(Connection connection) throws SQLException {
    try {
      Sql.row(connection, "SET TRANSACTION READ WRITE");
    } catch (SQLException e) {
      throw Sql.state(e).equals(CallersTransaction.STATE) ? CallersTransaction.refusal() : e;
    }
  }

  private String procedure() {
    try {
      byte[] name = lease.resource().getBytes(StandardCharsets.UTF_8);
      byte[] digest = MessageDigest.getInstance("SHA-256").digest(name);
      return "fencekv.lock_" + HexFormat.of().formatHex(digest, 0, 6);
    } catch (NoSuchAlgorithmException e) {
      throw new AssertionError("every JDK has SHA-256", e);
    }
  }
}
