package io.fencekv;

import java.io.PrintWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLNonTransientException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.logging.Logger;
import javax.sql.DataSource;

/** Hands out connections that carry the token of a lease, until the lease ends. */
final class FencedDataSource implements DataSource {
  private static final String DEADLOCK = "40001"; // in MySQL, as when another lock changes accounts
  private static final int CHECK_TRIES = 5;

  private final Lease lease;
  private final DataSource pool;
  private final FencedDataSource outer; // whose token its connections carry, too, or null
  private final String product;
  private final SqlGuard guard;
  private final Set<FencedConnection> open = ConcurrentHashMap.newKeySet();
  private final Set<String> loggedGaps = ConcurrentHashMap.newKeySet();
  private volatile boolean closed;

  FencedDataSource(Lease lease, DataSource source, DataSourceFactory factory) throws SQLException {
    this.lease = lease;
    this.outer = source instanceof FencedDataSource fenced ? fenced : null;
    this.pool = outer != null ? outer.pool : source;
    CallersTransaction.checkNotJoined(pool);
    this.product = productOf(pool);
    if (product.equals("PostgreSQL")) {
      guard = new PostgresGuard(lease, pool);
    } else if (!product.equals("MySQL") && !product.equals("MariaDB")) {
      throw unsupported("can't fence " + product + ", only PostgreSQL, MySQL and MariaDB\n"
          + "Compare lease.token() in each transaction, as docs/develop/databases.md describes.");
    } else if (outer != null) {
      throw unsupported("a connection to " + product + " can carry only one token\n"
          + "Let each lease fence the pool itself.");
    } else {
      guard = new MysqlGuard(lease, pool, factory);
    }
  }

  static String productOf(DataSource pool) throws SQLException {
    try (Connection connection = pool.getConnection()) {
      return connection.getMetaData().getDatabaseProductName();
    }
  }

  String product() {
    return product;
  }

  /** Reports whether connections log in with an account that ends with the lease. */
  boolean hasOwnAccount() {
    return guard instanceof MysqlGuard;
  }

  /** Registers the token, and returns the name of the enforcement point. */
  String register(Runnable ifUnknown) throws SQLException {
    Optional<String> bypass = findBypass();
    if (bypass.isPresent()) {
      throw new SQLNonTransientException(
          describeToken() + " is not registered: " + bypass.get(), "FK412");
    }
    String point;
    try {
      point = guard.register();
    } catch (SQLException e) {
      // Even a refusal may follow a try whose response was lost. Ours are final, and missing
      // rights have stopped the earlier tries, too.
      String outcome = " is not registered: ";
      if (!Sql.state(e).matches("FK4..|42501|" + CallersTransaction.STATE)) {
        outcome = " may or may not be registered: ";
        ifUnknown.run();
      }
      throw new SQLException(describeToken() + outcome + e.getMessage(),
          e.getSQLState(), e.getErrorCode(), e);
    }
    try {
      guard.start();
    } finally {
      lease.beforeRelease(this::retire);
    }
    logGaps();
    return point;
  }

  /** A check that can't run proves nothing. The steps after it report such trouble. */
  private Optional<String> findBypass() {
    for (int tries = 1; tries <= CHECK_TRIES; tries++) {
      try {
        return guard.findBypass();
      } catch (SQLException e) {
        if (!Sql.state(e).equals(DEADLOCK)) {
          break;
        }
      }
    }
    return Optional.empty();
  }

  /** The lock works without this check. */
  private void logGaps() {
    String subject = "the guard of " + Json.quote(lease.resource());
    try {
      guard.gaps().stream().filter(loggedGaps::add)
          .forEach(gap -> Log.warn(subject + " has a gap: " + gap));
    } catch (SQLException | RuntimeException e) {
      Log.warn(subject + " could not be checked", e);
    }
  }

  @Override
  public Connection getConnection() throws SQLException {
    return connect(List.of(this), () -> { });
  }

  /** Returns a connection that ends with any of the leases. The innermost comes first. */
  static Connection connect(List<FencedDataSource> innermostFirst, Sql.Check beforeStatement)
      throws SQLException {
    List<FencedDataSource> all = new ArrayList<>();
    for (FencedDataSource first : innermostFirst) {
      for (FencedDataSource fence = first; fence != null; fence = fence.outer) {
        fence.checkHeld();
        all.add(fence);
      }
    }
    List<Long> tokens = all.stream().map(fence -> fence.lease.token()).distinct().toList();
    var connection = new FencedConnection(all.get(0).guard.borrow(tokens), beforeStatement,
        ended -> all.forEach(fence -> fence.open.remove(ended)));
    all.forEach(fence -> fence.open.add(connection));
    for (FencedDataSource fence : all) {
      if (fence.closed) { // retire may have missed it
        connection.abort();
        fence.checkHeld();
      }
    }
    return connection.view();
  }

  @Override
  public Connection getConnection(String user, String password) throws SQLException {
    throw unsupported("a fenced data source can't change its account");
  }

  private void checkHeld() throws SQLException {
    if (closed || !lease.isHeld()) {
      throw new SQLNonTransientException("the lease with " + describeToken()
          + " has ended, so nothing was sent\nStop the work.", "FK410");
    }
  }

  void retire() {
    closed = true;
    try {
      open.forEach(FencedConnection::abort); // first, because the pool may have no others
      guard.retire();
      if (hasOwnAccount()) { // the work may have left a trigger whose definer is gone
        logGaps();
      }
    } catch (SQLException | RuntimeException e) { // must not make finished work look failed
      Log.warn("the database may accept " + describeToken()
          + " until the next holder registers", e);
    }
  }

  private String describeToken() {
    return "token " + lease.token() + " of " + Json.quote(lease.resource());
  }

  static SQLException unsupported(String message) {
    return new SQLFeatureNotSupportedException(message, "0A000");
  }

  /** Never returns the pool, because its connections lack the token. */
  @Override
  public <T> T unwrap(Class<T> type) throws SQLException {
    if (!isWrapperFor(type)) {
      throw unsupported("a fenced data source is no " + type.getName());
    }
    return type.cast(this);
  }

  @Override
  public boolean isWrapperFor(Class<?> type) {
    return type.isInstance(this);
  }

  @Override
  public PrintWriter getLogWriter() throws SQLException {
    return pool.getLogWriter();
  }

  @Override
  public void setLogWriter(PrintWriter writer) throws SQLException {
    pool.setLogWriter(writer);
  }

  @Override
  public int getLoginTimeout() throws SQLException {
    return pool.getLoginTimeout();
  }

  @Override
  public void setLoginTimeout(int seconds) throws SQLException {
    pool.setLoginTimeout(seconds);
  }

  @Override
  public Logger getParentLogger() throws SQLFeatureNotSupportedException {
    return pool.getParentLogger();
  }

  @Override
  public String toString() {
    return "data source with " + describeToken();
  }
}
