import io.fencekv.Lease;
import io.fencekv.LeaseAwareDataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Lets virtual threads wait in the database for one that needs their carrier. */
final class VirtualThreads extends Worker {
  private final DataSource plain = new DriverManagerDataSource(URL);

  public static void main(String[] args) throws Exception {
    var driver = DriverManager.getDriver(URL);
    System.out.println(driver.getMajorVersion() + "." + driver.getMinorVersion());
    new VirtualThreads().run();
  }

  private void run() throws Exception {
    try (Lease lease = lock(DAILY)) {
      writeBehind(lease, "LOCK fencekv_fences"); // holds up the registration
      writeBehind(lease, "SELECT FROM reports FOR UPDATE");
    }
  }

  private void writeBehind(Lease lease, String obstacle) throws Exception {
    ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor();
    DataSource fenced = LeaseAwareDataSource.of(plain);
    try (Connection blocker = plain.getConnection()) {
      blocker.setAutoCommit(false);
      execute(blocker, obstacle);
      List<Future<?>> tasks = new ArrayList<>();
      Runnable write = () -> execute(fenced, "UPDATE reports SET body = body || '!'");
      for (int i = 0; i < 3; i++) {
        tasks.add(threads.submit(lease.wrap(write)));
      }
      while (read(plain, "SELECT count(*) FROM pg_stat_activity"
          + " WHERE datname = current_database() AND wait_event_type = 'Lock'").equals("0")) {
        Thread.sleep(20);
      }
      tasks.add(threads.submit(() -> expect("00000", state(blocker::commit))));
      for (Future<?> task : tasks) {
        task.get();
      }
    }
  }
}
