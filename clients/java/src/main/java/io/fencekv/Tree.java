package io.fencekv;

import java.util.Collections;
import java.util.SortedMap;
import java.util.TreeMap;

/** The keys under a prefix at one moment. It is immutable. */
public final class Tree {
  private final Facts facts;

  /** Takes over the entries, which the caller must not change afterwards. */
  Tree(SortedMap<String, Entry> entries, Position position) {
    facts = new Facts(position, Collections.unmodifiableSortedMap(entries));
  }

  /** Returns the entries by their whole keys. */
  public SortedMap<String, Entry> entries() {
    return facts.entries();
  }

  /** Returns where to watch from to miss no change. */
  public Position position() {
    return facts.position();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Tree that && facts.equals(that.facts);
  }

  @Override
  public int hashCode() {
    return facts.hashCode();
  }

  @Override
  public String toString() {
    return "Tree[" + position() + ", " + entries().values() + "]";
  }

  /** Reports whether another tree has the same writes of the same store. */
  boolean hasSameKeys(Tree other) {
    return position().storeId().equals(other.position().storeId())
        && entries().keySet().equals(other.entries().keySet())
        && entries().values().stream()
            .allMatch(entry -> entry.revision() == other.entries().get(entry.key()).revision());
  }

  Tree after(Event event) {
    var changed = new TreeMap<>(entries());
    event.deleted().forEach(changed::remove);
    event.written().forEach(entry -> changed.put(entry.key(), entry));
    return new Tree(changed, event.position());
  }

  private record Facts(Position position, SortedMap<String, Entry> entries) {}
}
