import io.fencekv.Fencekv;
import io.fencekv.Lease;
import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.mariadb.jdbc.MariaDbDataSource;
import org.postgresql.ds.PGSimpleDataSource;

/** Writes to a protected table. The arguments are the lock and a JDBC URL. */
final class Fence {
  private Fence() {}

  public static void main(String[] args) throws SQLException {
    try (Fencekv kv = Fencekv.fromEnvironment();
        Lease lease = kv.lock(args[0]);
        Connection connection = fence(lease, args[1]).getConnection()) {
      connection.createStatement().execute("INSERT INTO reports VALUES ('done')");
    }
  }

  private static DataSource fence(Lease lease, String url) throws SQLException {
    if (url.startsWith("jdbc:mariadb:")) {
      return lease.fence(new MariaDbDataSource(url), (user, password) ->
          new MariaDbDataSource(url.split("\\?")[0] + "?user=" + user + "&password=" + password));
    }
    var source = new PGSimpleDataSource();
    source.setUrl(url);
    return lease.fence(source);
  }
}
