package io.fencekv;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLWarning;
import java.util.List;
import java.util.Optional;
import javax.sql.DataSource;

/** Registers a token with the guard in PostgreSQL. {@link PostgresSession} shows it. */
final class PostgresGuard implements SqlGuard {
  private static final String NO_SUCH_FUNCTION = "42883";

  /**
   * Sets up a transaction and finds the guard. Outside the search_path, it trusts only this role
   * and the database's owner. The idle timeout keeps a paused caller from blocking the next one.
   */
  private static final String PREPARE = """
      SELECT coalesce((
        SELECT quote_ident(nspname) || '.'
        FROM pg_proc p JOIN pg_namespace n ON n.oid = pronamespace
        WHERE proname = 'fencekv_register'
          AND (nspname = ANY (current_schemas(false)) OR nspname !~ '^(pg_|fencekv_demo_)'
            AND (SELECT pg_has_role(proowner, current_user, 'MEMBER')
              OR pg_has_role(proowner, datdba, 'MEMBER')
              FROM pg_database WHERE datname = current_database()))
        ORDER BY array_position(current_schemas(false), nspname), p.oid LIMIT 1), ''),
        set_config('statement_timeout', '5s', true),
        set_config('idle_in_transaction_session_timeout', '5s', true),
        set_config('client_min_messages', 'warning', true),
        set_config('fencekv.cluster', ?, true)""";

  /** Replaces fencekv_gaps for the guards before version 3, whose age alone is no gap. */
  private static final String GAP_OF_OLD_GUARD = """
      SELECT 'The guard is outdated, and ignores --per-transaction. Run fencekv postgres repair.'
      FROM pg_trigger WHERE position(convert_to(?::text, getdatabaseencoding())
        || decode('00', 'hex') || 'per-transaction'::bytea IN tgargs) = 1 LIMIT 1""";

  /**
   * Names a table of the lock whose trigger is missing or disabled, if this role may not restore
   * it. Like the command line, it reads only the catalog, and so works with every guard.
   */
  private static final String OPEN_TABLE = """
      SELECT c.oid::regclass::text
      FROM pg_proc saved, json_to_recordset(nullif(split_part(prosrc, '$rules$', 2), '')::json)
          AS r(schema name, name name, rule text[])
        JOIN pg_namespace n ON nspname = r.schema
        JOIN pg_class c ON relnamespace = n.oid AND relname = r.name AND relkind IN ('r', 'p', 'f')
      WHERE saved.proname = 'fencekv_saved_rules' AND rule[1] = ?
        AND rule[2] IS DISTINCT FROM 'warn' AND NOT pg_has_role(relowner, 'USAGE')
        AND NOT coalesce((
          SELECT bool_or(tgenabled IN ('O', 'A')) FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid
          WHERE tgrelid = c.oid AND tgtype & 1 = 0
            AND p.proname IN ('fencekv_guard', 'fencekv_lenient_guard')
        ), has_table_privilege(c.oid, 'TRIGGER'))
      ORDER BY 1 LIMIT 1""";

  /** The planner overestimates queries of the catalog, and would compile them for seconds. */
  private static final String PREPARE_FOR_CATALOG = """
      SELECT set_config('jit', 'off', true),
        set_config('idle_in_transaction_session_timeout', '5s', true)""";

  private final Lease lease;
  private final Platform platform;
  private final String storeId;
  private final DataSource pool;
  private final PostgresPoolers poolers = new PostgresPoolers();
  private final Thread unblocker = new Thread(Loops.surviving(this::unblock), "fencekv-unblock");
  private volatile boolean retired;

  PostgresGuard(Lease lease, DataSource pool) {
    this.lease = lease;
    this.platform = lease.caller().platform();
    this.storeId = lease.storeId();
    this.pool = pool;
  }

  /** A pooler is no bypass, because a session gets the token only where that is safe. */
  @Override
  @SuppressWarnings("try")
  public Optional<String> findBypass() throws SQLException {
    List<String> open = Sql.once(pool, connection -> {
      checkNoWrites(connection);
      connection.setAutoCommit(false);
      try (Sql.Finally end = connection::rollback) {
        Sql.row(connection, PREPARE_FOR_CATALOG);
        return Sql.row(connection, OPEN_TABLE, lease.resource());
      }
    });
    return open.stream().findFirst().map(table -> table + " would accept late writes, because its "
        + "trigger is missing or disabled, and this role can't restore it\nRun fencekv postgres "
        + "repair as its owner. If your jobs replace the table, run that as a superuser.");
  }

  @Override
  public String register() throws SQLException {
    try {
      return Sql.retry(platform, pool, connection -> call(connection, "fencekv_register"));
    } catch (SQLException e) {
      if (Sql.state(e).equals(NO_SUCH_FUNCTION)) {
        throw new SQLException("the database has no guard on its search_path\n"
            + "Run fencekv postgres protect TABLE --lock NAME.", "FK404", e);
      }
      throw e;
    }
  }

  @Override
  public void start() {
    lookForPooler(); // first, while the pool is most likely to have two connections free
    unblocker.setDaemon(true);
    unblocker.start();
  }

  private void lookForPooler() {
    try {
      Sql.retry(platform, pool, connection -> {
        checkNoWrites(connection);
        connection.setAutoCommit(true);
        poolers.examine(connection, pool, platform);
        return null;
      });
    } catch (SQLException e) { // as when a proxy refuses LISTEN
      Log.warn("can't rule out a pooler for " + lease + ". Behind one, use --per-transaction", e);
    }
  }

  @Override
  public List<String> gaps() throws SQLException {
    try {
      // No pooler matters, because a session gets the token only where that is safe.
      return Sql.once(pool, connection -> call(connection, "fencekv_gaps", false)).lines().toList();
    } catch (SQLException e) {
      if (!Sql.state(e).equals(NO_SUCH_FUNCTION)) {
        throw e;
      }
      return Sql.once(pool, connection -> {
        connection.setAutoCommit(true);
        return Sql.row(connection, GAP_OF_OLD_GUARD, lease.resource());
      });
    }
  }

  @Override
  public Loan borrow(List<Long> tokens) throws SQLException {
    Connection connection = pool.getConnection();
    try {
      PostgresSession session = Sql.limited(connection, used -> {
        checkNoWrites(used);
        used.setAutoCommit(true); // ends the transaction of that check
        String name = PostgresNames.withTokens(tokens, used);
        if (!poolers.keepNamePrivate(used)) {
          return PostgresSession.unnamed(used, name);
        }
        boolean nested = tokens.size() > 1 || !PostgresNames.outerTokens().isEmpty();
        return PostgresSession.named(used, name, nested ? null : lease.resource());
      });
      return new Loan(connection, session::cleanUp, session);
    } catch (SQLException | RuntimeException | Error e) {
      Sql.discard(connection);
      throw e;
    }
  }

  @Override
  public void retire() throws SQLException {
    retired = true;
    unblocker.interrupt();
    Sql.retry(platform, pool, connection -> call(connection, "fencekv_retire"));
  }

  /** Ends older holders that block this one. A statement that waits for a table can't do that. */
  private void unblock() {
    boolean current = true;
    boolean warned = false;
    while (current && Sql.pause(500) && !retired && lease.isHeld()) {
      try {
        current = Sql.once(pool, c -> call(c, "fencekv_unblock")).equals("true");
      } catch (SQLException e) {
        current = !Sql.state(e).equals(NO_SUCH_FUNCTION); // the guard of 0.3.0
        if (current && !retired && !warned) {
          Log.warnAside("can't look for older holders that block " + lease, e);
          warned = true;
        }
      }
    }
  }

  private String call(Connection connection, String function) throws SQLException {
    return call(connection, function, lease.token());
  }

  /** Calls a function of the guard in its own transaction. */
  @SuppressWarnings("try")
  private String call(Connection connection, String function, Object argument) throws SQLException {
    checkNoWrites(connection);
    connection.setAutoCommit(false);
    try (Sql.Finally end = connection::rollback) {
      String home = Sql.row(connection, PREPARE, storeId).get(0);
      String query = "SELECT " + home + function + "(?, ?)::text";
      String result = Sql.row(connection, query, lease.resource(), argument).get(0);
      connection.clearWarnings();
      connection.commit();
      // A warning is the only sign that the wait for a synchronous standby was cancelled.
      for (SQLWarning w = connection.getWarnings(); w != null; w = w.getNextWarning()) {
        if (!Sql.state(w).equals("00000")) {
          throw new SQLException("unconfirmed commit: " + w.getMessage(), "40003", w);
        }
      }
      return result;
    }
  }

  /** Some data sources hand out the caller's open transaction, which we must not commit. */
  private static void checkNoWrites(Connection connection) throws SQLException {
    if (!connection.getAutoCommit()
        && Sql.row(connection, "SELECT txid_current_if_assigned()").get(0) != null) {
      throw CallersTransaction.refusal();
    }
  }
}
