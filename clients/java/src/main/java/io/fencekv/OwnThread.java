package io.fencekv;

/** A thread of the client. It inherits no thread locals, and a blocked log doesn't hold it up. */
final class OwnThread extends Thread {
  OwnThread(Runnable task, String name) {
    super(null, task, name, 0, false);
  }
}
