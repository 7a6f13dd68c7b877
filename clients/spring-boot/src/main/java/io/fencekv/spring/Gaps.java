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

  /** Throws if there is a gap. Without strict-fencing, it warns once of each. */
  void report(List<String> gaps) {
    if (strict && !gaps.isEmpty()) {
      throw new IllegalStateException("a job could write without its token, because:\n"
          + String.join("\n", gaps)
          + "\nTo start with these gaps, set fencekv.strict-fencing=false.");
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
