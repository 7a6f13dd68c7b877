import io.fencekv.Lease;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.support.TransactionTemplate;

/** What must hold with both guards. Most pools have one connection, so that a leak shows. */
abstract class OnAnyDatabase extends Worker {
  abstract void expectNoToken(DataSource pool);

  public void checkSpring() throws Exception {
    for (boolean autoCommit : List.of(true, false)) {
      try (var pool = pool(1); Lease lease = lock(DAILY)) {
        pool.setAutoCommit(autoCommit);
        DataSource fenced = lease.fence(pool);
        var template = new TransactionTemplate(new DataSourceTransactionManager(fenced));
        template.setIsolationLevel(Connection.TRANSACTION_SERIALIZABLE);
        template.execute(status -> {
          execute(fenced, "UPDATE reports SET body = 'committed'");
          return null;
        });
        expect("committed", read(pool, "SELECT body FROM reports"));
        execute(fenced, UPDATE);
        String body = autoCommit ? "changed" : "committed";
        expect(body, read(pool, "SELECT body FROM reports"));
        expectNoToken(pool);
      }
    }
  }

  public void checkRollback() throws Exception {
    try (var pool = pool(1); Lease lease = lock(DAILY)) {
      pool.setAutoCommit(false);
      try (Connection connection = lease.fence(pool).getConnection()) {
        expect(0, connection.getNetworkTimeout());
        execute(connection, UPDATE);
        connection.rollback();
        execute(connection, "UPDATE reports SET body = 'second try'");
        connection.commit();
        execute(connection, UPDATE);
      }
      expect("second try", read(pool, "SELECT body FROM reports"));
      expectNoToken(pool);
    }
  }

  public void checkLeftOpen() throws Exception {
    try (var pool = pool(1)) {
      DataSource fenced;
      Connection connection;
      try (Lease lease = lock(DAILY)) {
        fenced = lease.fence(pool);
        connection = fenced.getConnection();
        execute(connection, UPDATE);
        connection.setAutoCommit(false);
        execute(connection, "DELETE FROM reports");
        Thread.currentThread().interrupt(); // as when a scheduler stops the job
      }
      expect(true, Thread.interrupted());
      expect("08003", state(connection::commit));
      expect("FK410", state(fenced::getConnection));
      connection.close();
      expectNoToken(pool);
      expect("changed", read(pool, "SELECT body FROM reports"));
    }
  }

  public void checkCallersTransaction() throws Exception {
    try (Connection connection = new DriverManagerDataSource(URL).getConnection();
        Lease lease = lock(DAILY)) {
      DataSource joining = new SingleConnectionDataSource(connection, true);
      connection.setAutoCommit(false);
      execute(connection, "INSERT INTO drafts VALUES (1)");
      expect("25001", state(() -> lease.fence(joining)));
      expect("1", read(joining, "SELECT COUNT(*) FROM drafts"));
      connection.rollback();
      expect("0", read(joining, "SELECT COUNT(*) FROM drafts"));
    }
  }

  public void checkSpringProxy() throws Exception {
    try (var pool = pool(2); Lease lease = lock(DAILY)) {
      DataSource joining = new TransactionAwareDataSourceProxy(pool);
      var template = new TransactionTemplate(new DataSourceTransactionManager(pool));
      expect("25001", template.execute(status -> state(() -> lease.fence(joining))));
      expect("25001", state(() -> lease.fence(new DelegatingDataSource(joining))));
      execute(new TransactionAwareDataSourceProxy(lease.fence(pool)), UPDATE);
    }
  }

  /** Has new sessions, because an old one keeps the roles that it has logged in with. */
  public void checkNewPool() throws Exception {
    try (var pool = pool(2); Lease lease = lock(DAILY)) {
      lease.fence(pool);
    }
  }

  public void checkRepeatedFence() throws Exception {
    try (var pool = pool(1); Lease lease = lock(DAILY)) {
      expect(true, lease.fence(pool) == lease.fence(pool));
    }
  }

  /** Lets a registration fail after its commit. The caller checks that the token is retired. */
  public void checkUnknownOutcome() throws Exception {
    DataSource failing = new DriverManagerDataSource(URL) {
      private int closes;

      @Override
      public Connection getConnection() throws SQLException {
        Connection real = super.getConnection();
        return (Connection) Proxy.newProxyInstance(Worker.class.getClassLoader(),
            new Class<?>[] {Connection.class}, (proxy, method, args) -> {
              Object result = method.invoke(real, args);
              // The first two connections ask for the product, and look for a bypass.
              if (method.getName().equals("close") && ++closes == 3) {
                throw new SQLException("the driver has failed", "HY000");
              }
              return result;
            });
      }
    };
    try (Lease lease = lock(DAILY)) {
      expect("HY000", state(() -> lease.fence(failing)));
    }
  }

  public void checkRefusals() throws Exception {
    try (Lease lease = lock("unprotected")) {
      expect("FK404", state(() -> lease.fence(new DriverManagerDataSource(URL))));
      Object connection = always(Connection.class, always(DatabaseMetaData.class, "H2"));
      expect("0A000", state(() -> lease.fence(always(DataSource.class, connection))));
    }
  }

  private static <T> T always(Class<T> type, Object result) {
    return type.cast(Proxy.newProxyInstance(Worker.class.getClassLoader(),
        new Class<?>[] {type}, (proxy, method, args) -> method.getReturnType() == boolean.class
            ? Boolean.FALSE : result));
  }
}
