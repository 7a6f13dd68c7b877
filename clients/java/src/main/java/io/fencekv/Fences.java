package io.fencekv;

import java.sql.SQLException;
import java.util.IdentityHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.locks.ReentrantLock;
import javax.sql.DataSource;

/** Implements {@link Lease#fence}. A repeated call does only the steps that are still missing. */
final class Fences {
  private final Lease lease;
  private final Map<DataSource, Fence> fences = new IdentityHashMap<>(); // guarded by this

  Fences(Lease lease) {
    this.lease = lease;
  }

  /** Returns the fenced view of a data source. The factory may be null. */
  FencedDataSource fence(DataSource source, DataSourceFactory factory) throws SQLException {
    if (Objects.requireNonNull(source, "dataSource") instanceof LeaseAwareDataSource aware) {
      return fence(aware.pool(), factory != null ? factory : aware.factory());
    }
    Fence fence;
    synchronized (this) {
      fence = fences.computeIfAbsent(source, unused -> new Fence());
    }
    return fence.complete(source, factory);
  }

  /** The progress with one data source. A slow database holds up no other. */
  private final class Fence {
    private final ReentrantLock lock = new ReentrantLock(); // guards the rest
    private FencedDataSource fenced;
    private String point;
    private boolean reported;
    private boolean inDoubt;

    FencedDataSource complete(DataSource source, DataSourceFactory factory) throws SQLException {
      lock.lock();
      try {
        lease.check();
        if (fenced == null) {
          var attempt = new FencedDataSource(lease, source, factory);
          point = attempt.register(() -> retireAtRelease(attempt));
          fenced = attempt;
        }
        if (!reported) {
          lease.reportEnforced(point);
          reported = true;
        }
        return fenced;
      } finally {
        lock.unlock();
      }
    }

    // Not at once, because the caller may try again with the same token.
    private void retireAtRelease(FencedDataSource attempt) {
      if (!inDoubt) {
        inDoubt = true;
        lease.beforeRelease(attempt::retire);
      }
    }
  }
}
