import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import io.fencekv.ConfigDocument;
import io.fencekv.ConfigOptions;
import io.fencekv.Fencekv;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import javax.sql.DataSource;

/** A web service with HikariCP. The class Guide has the guide's example. */
final class Service {
  private Service() {}

  public static void main(String[] args) throws IOException {
    var pool = new HikariDataSource();
    pool.setJdbcUrl("jdbc:postgresql://" + System.getenv("PGHOST") + ":" + System.getenv("PGPORT")
        + "/" + System.getenv("PGDATABASE") + "?user=" + System.getenv("PGUSER"));
    pool.setMinimumIdle(1); // so that a leak shows in the number of connections
    var options = ConfigOptions.of("app/");
    boolean isChecked = !System.getenv("CHECKED").isEmpty();
    Fencekv.fromEnvironment()
        .config(isChecked ? Guide.withCheck(options, pool) : options, ConfigDocument::toMap);

    var address = new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT")));
    var server = HttpServer.create(address, 0);
    server.createContext("/", exchange -> respond(exchange, pool));
    server.start();
  }

  private static void respond(HttpExchange exchange, DataSource pool) throws IOException {
    try (exchange; var connection = pool.getConnection();
        var select = connection.prepareStatement("SELECT ?")) {
      select.setString(1, exchange.getRequestURI().getQuery().substring("n=".length()));
      var rows = select.executeQuery();
      rows.next();
      exchange.sendResponseHeaders(200, 0);
      exchange.getResponseBody().write(rows.getString(1).getBytes(StandardCharsets.UTF_8));
    } catch (SQLException e) {
      throw new IOException(e);
    }
  }
}
