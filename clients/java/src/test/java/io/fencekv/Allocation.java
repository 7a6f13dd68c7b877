package io.fencekv;

import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;

/** Measures work in allocated bytes, which unlike time don't depend on the machine's load. */
final class Allocation {
  private Allocation() {}

  static double of(Runnable work) {
    var threads = (ThreadMXBean) ManagementFactory.getThreadMXBean();
    work.run(); // loads the classes
    long before = threads.getCurrentThreadAllocatedBytes();
    work.run();
    return threads.getCurrentThreadAllocatedBytes() - before;
  }
}
