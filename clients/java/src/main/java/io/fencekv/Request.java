package io.fencekv;

import java.io.Serializable;
import java.util.OptionalLong;
import java.util.UUID;

/** The identity of a write. The store applies it once, however often it is sent. */
public final class Request implements Serializable {
  static final long NO_BASE = -1;
  private static final long serialVersionUID = 1;

  private final Facts facts;

  private Request(String id, long base, String storeId, boolean sent) {
    facts = new Facts(id, base, storeId, sent);
  }

  /**
   * Returns a request with your own ID of 1 to 128 visible ASCII characters. Another process can
   * repeat it, but "not applied" then covers only that one call.
   */
  public static Request of(String id) {
    return new Request(id, NO_BASE, "", false);
  }

  /** Rebuilds a request that may have taken effect, from the parts that you have saved. */
  public static Request resume(String id, OptionalLong base, String storeId) {
    if (base.orElse(0) < 0) {
      throw new IllegalArgumentException("the base of a request can't be negative");
    }
    return new Request(id, base.orElse(NO_BASE), storeId, true);
  }

  /** Returns the ID under which the store records the write. */
  public String id() {
    return facts.id();
  }

  /**
   * Returns a revision from before the first send. With one, the store doesn't repeat the write
   * even after it has forgotten the ID.
   */
  public OptionalLong base() {
    return hasBase() ? OptionalLong.of(facts.base()) : OptionalLong.empty();
  }

  /** Returns the store that the base belongs to, or an empty string. */
  public String storeId() {
    return facts.storeId();
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof Request that && facts.equals(that.facts);
  }

  @Override
  public int hashCode() {
    return facts.hashCode();
  }

  @Override
  public String toString() {
    return "Request[" + id() + "]";
  }

  static Request random(long base, String storeId) {
    return new Request(UUID.randomUUID().toString(), base, storeId, false);
  }

  /** Turns a random request into one that the store may forget after 15 s. */
  Request brief() {
    String prefix = "fe9ceb41-ef";
    String id = prefix + id().substring(prefix.length());
    return new Request(id, facts.base(), facts.storeId(), false);
  }

  boolean hasBase() {
    return facts.base() >= 0;
  }

  /** Reports whether an earlier call may have taken effect. */
  boolean sent() {
    return facts.sent();
  }

  private record Facts(String id, long base, String storeId, boolean sent) implements Serializable {
    Facts {
      if (!id.matches("[!-~]{1,128}") || !storeId.matches("[!-~]*")) {
        throw new IllegalArgumentException("an ID must have 1 to 128 visible ASCII characters");
      }
    }
  }
}
