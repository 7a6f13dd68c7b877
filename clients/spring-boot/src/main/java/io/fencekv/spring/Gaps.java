package io.fencekv.spring;

import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;

/** Reports the ways in which a job could write without its token. Each text has its remedy. */
final class Gaps {
  private static final Log LOG = LogFactory.getLog(Gaps.class);

  private final boolean strict;
  private final Set<String> logged = ConcurrentHashMap.newKeySet();

  Gaps(boolean strict) {
    this.strict = strict;
  }

  /** Warns once of each gap. With strict-fencing, it throws instead. */
  void report(List<String> gaps) {
    if (strict && !gaps.isEmpty()) {
      throw new IllegalStateException("fencekv.strict-fencing allows no gap in the fencing, but:\n"
          + String.join("\n", gaps));
    }
    for (String gap : gaps) {
      if (logged.add(gap)) {
        LOG.warn("the fencing has a gap: " + gap);
      }
    }
  }

  boolean hasWarned() {
    return !logged.isEmpty();
  }
}
