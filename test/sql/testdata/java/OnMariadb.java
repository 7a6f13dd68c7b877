import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.Lease;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.DataSource;
import org.mariadb.jdbc.MariaDbDataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;

final class OnMariadb extends OnAnyDatabase {
  private static final String WITHOUT_ACCOUNT = URL.replaceAll("(user|password)=[^&]*&?", "");
  static final boolean MYSQL = URL.startsWith("jdbc:mysql:");

  /** Returns the driver's own data source. Connector/J is there only with MySQL. */
  private static DataSource plain() throws Exception {
    if (!MYSQL) {
      return new MariaDbDataSource(URL);
    }
    Class<?> type = Class.forName("com.mysql.cj.jdbc.MysqlDataSource");
    Object source = type.getConstructor().newInstance();
    type.getMethod("setUrl", String.class).invoke(source, WITHOUT_ACCOUNT); // a URL's account wins
    type.getMethod("setUser", String.class).invoke(source, URL.replaceAll(".*user=|&.*", ""));
    type.getMethod("setPassword", String.class).invoke(source, "secret");
    return (DataSource) source;
  }

  @Override
  void expectNoToken(DataSource pool) {
    expect("42000", state(() -> execute(pool, UPDATE)));
  }

  public void checkCopiedPool() throws Exception {
    try (HikariDataSource pool = pool(1); Lease lease = lock(DAILY)) {
      pool.addDataSourceProperty("useSsl", "true"); // the URL names the certificate
      pool.setConnectionInitSql("SET @tenant = 'shop'");
      DataSource fenced = lease.fence(pool);
      expect("TLS shop", read(fenced, """
          SELECT CONCAT_WS(' ', LEFT(variable_value, 3), @tenant)
          FROM %s_schema.session_status WHERE variable_name = 'ssl_version'"""
          .formatted(MYSQL ? "performance" : "information")));
      expect(read(fenced, "SELECT CONNECTION_ID()"), read(fenced, "SELECT CONNECTION_ID()"));
    }
  }

  public void checkOtherDataSources() throws Exception {
    try (HikariDataSource pool = pool(1); HikariDataSource own = pool(1)) {
      try (Lease lease = lock(DAILY)) {
        DataSource plain = plain();
        execute(lease.fence(plain), UPDATE);
        expectNoToken(plain);

        DataSource wrapped = new DelegatingDataSource(pool);
        expect("28000", state(() -> lease.fence(wrapped)));
        expect("28000", state(() -> lease.fence(pool, (user, password) -> plain)));
        execute(lease.fence(wrapped, (user, password) -> {
          own.setJdbcUrl(WITHOUT_ACCOUNT);
          own.setUsername(user);
          own.setPassword(password);
          return own;
        }), UPDATE);
      }
      expect(true, own.isClosed());
      expectNoToken(pool);
    }
  }

  public void checkWarningWhileWaiting() throws Exception {
    DataSource busy = new DelegatingDataSource(plain()) {
      private int tries = -2; // two connections ask for the product, and look for a bypass

      @Override
      public Connection getConnection() throws SQLException {
        if (++tries >= 1 && tries <= 4) {
          throw new SQLException("busy at try " + tries, "FK503");
        }
        return super.getConnection();
      }
    };
    try (Lease lease = lock(DAILY)) {
      List<String> warnings = warnings(() -> lease.fence(busy));
      expect(1, warnings.size());
      expect(true, warnings.get(0).endsWith("busy at try 3"));
    }
  }

  public void checkNested() throws Exception {
    try (HikariDataSource pool = pool(1); Lease outer = lock(DAILY)) {
      DataSource first = outer.fence(pool);
      try (Lease inner = lock("others")) {
        expect("0A000", state(() -> inner.fence(first)));
        execute(inner.fence(pool), "DELETE FROM others");
      }
      execute(first, UPDATE);
    }
  }
}
