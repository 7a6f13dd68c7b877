import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;

/** Ways to block inside a monitor, which Monitors must find. */
final class Planted {
  interface Step {
    void run();
  }

  static final class Parks implements Step {
    @Override
    public void run() {
      LockSupport.park();
    }
  }

  synchronized void direct() throws InterruptedException {
    wait();
  }

  void indirect(List<Step> steps) {
    synchronized (this) {
      steps.forEach(Step::run);
    }
  }

  synchronized void listener(Runnable listener) {
    listener.run();
  }

  void map(Map<Process, Process> ended, Process process) {
    ended.computeIfAbsent(process, key -> key.onExit().join());
  }
}
