package io.fencekv.spring;

import io.fencekv.Fencekv;
import io.fencekv.LockOptions;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.ExtensibleLockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** Keeps ShedLock's locks in fencekv. */
final class FencekvLockProvider implements ExtensibleLockProvider {
  private static final Log LOG = LogFactory.getLog(FencekvLockProvider.class);
  private static final int MAX_LOGGED = 1000; // names may come from a method's arguments

  private final Set<String> logged = ConcurrentHashMap.newKeySet();
  private final Fencekv client;
  private final FencekvProperties settings;
  private final Gaps gaps;
  private final LockOptions options;
  private final ClientLife life;

  FencekvLockProvider(Fencekv client, FencekvProperties settings, Gaps gaps, ClientLife life) {
    this.gaps = gaps;
    this.client = client;
    this.settings = settings;
    this.life = life;
    this.options = LockOptions.defaults().withTtl(settings.shedlockTtl());
  }

  @Override
  public Optional<SimpleLock> lock(LockConfiguration times) {
    String resource = settings.shedlockPrefix() + times.getName();
    boolean fenced = settings.isFenced(resource);
    if (!fenced) {
      checkNotMeant(times.getName(), resource);
    }
    if (logged.size() < MAX_LOGGED && logged.add(resource)) {
      LOG.info("the job with the lock " + resource + describe(fenced));
    }
    return AwaitedLock.take(life, times, () -> client.tryLock(resource, options)
        .flatMap(lease -> new JobLock(client, lease, fenced).start(times)));
  }

  /** Returns a provider that extends lockAtMostFor while a job runs. */
  LockProvider keptAlive() {
    var timer = new ScheduledThreadPoolExecutor(1, Daemons::newThread);
    timer.setKeepAliveTime(1, TimeUnit.MINUTES);
    timer.allowCoreThreadTimeOut(true);
    return new KeepAliveLockProvider(this, timer);
  }

  private String describe(boolean fenced) {
    if (!fenced) {
      return " is not fenced";
    }
    if (gaps.hasWarned()) {
      return " is only partly fenced. The warnings name the gaps";
    }
    return " is fenced only in its thread, and in tasks that it submits to fenced executors. Other "
        + "work, such as a stage after HttpClient.sendAsync, has no token, so a table that is "
        + "shared with the pool's role accepts its late writes";
  }

  /** A job that is declared with another prefix would silently run without a token. */
  private void checkNotMeant(String job, String resource) {
    for (String declared : settings.fencedLocks()) {
      if (("/" + declared).endsWith("/" + job) && !declared.startsWith(settings.shedlockPrefix())) {
        throw new IllegalStateException("fencekv.fenced-locks has " + declared + ", but the job's "
            + "lock is " + resource + "\nList that name, or set fencekv.shedlock-prefix.");
      }
    }
  }
}
