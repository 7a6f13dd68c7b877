package io.fencekv;

/** Derives the value of a {@link Live} from reads and events. One thread uses it at a time. */
interface LiveSource<T> {
  /** Begins again, and returns where to watch from. */
  Position reset(Fencekv kv);

  /** Takes in a change, and reports whether the value may differ now. */
  boolean apply(Event event);

  T value(Fencekv kv);

  static LiveSource<Tree> ofTree(String prefix) {
    return new LiveSource<>() {
      private Tree tree;

      @Override
      public Position reset(Fencekv kv) {
        tree = kv.list(prefix);
        return tree.position();
      }

      @Override
      public boolean apply(Event event) {
        tree = tree.after(event);
        return true;
      }

      @Override
      public Tree value(Fencekv kv) {
        return tree;
      }
    };
  }

  /** The node builds each document, so this client needs no rules for that. */
  static <T> LiveSource<T> ofDocument(String prefix, Class<T> type) {
    return new LiveSource<>() {
      private long revision; // of the last read, which may cover a whole burst of events

      @Override
      public Position reset(Fencekv kv) {
        revision = 0;
        return kv.currentPosition(prefix);
      }

      @Override
      public boolean apply(Event event) {
        return event.position().revision() > revision;
      }

      @Override
      public T value(Fencekv kv) {
        Response document = kv.readDocument(prefix);
        revision = document.head().number("Fence-Revision");
        return Binder.bind(prefix, document.json(), type);
      }
    };
  }
}
