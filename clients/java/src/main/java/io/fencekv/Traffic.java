package io.fencekv;

/**
 * Says how a call treats a cluster in trouble. Whatever one client does about a slow node, a whole
 * fleet does at once. client/DESIGN.md has the rules.
 */
enum Traffic {
  /** The program waits for the call, so it has no brake. */
  ORDINARY,
  /** Keeps a lock or a registration. Its connections are reserved, and replaced from a budget. */
  URGENT,
  /** Follows or reports. It stays at the node that is followed, and obeys the patient backoff. */
  PATIENT,
  /** Is patient, but skips the backoff: a program's first read, and a report that can't wait. */
  PROMPT;

  /** How long a handshake or a request stays under way, so that its connection is not lost. */
  static final long LINGER = 20_000;

  /** Reports whether calls stay at the node that is followed. */
  boolean follows() {
    return this == PATIENT || this == PROMPT;
  }
}
