package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.api.Test;

/** If these fail, a passing shortage makes a consumer refuse a good change. */
class ShortageRetriesTest {
  private final PlayedNetwork clock = new PlayedNetwork();
  private final ShortageRetries retries = new ShortageRetries(clock);
  private final Error error = new OutOfMemoryError();

  @Test
  void eachValueGets15Seconds() {
    expectRetries("a", 14);
    expectRetries("b", 15);
    retries.rethrowUnlessLasting("b", error);
  }

  @Test
  void generalShortageBlamesNoValue() {
    expectRetries("a", 14);
    retries.noteShortage();
    expectRetries("a", 14);
  }

  private void expectRetries(String value, int seconds) {
    for (int i = 0; i < seconds; i++) {
      assertThrows(OutOfMemoryError.class, () -> retries.rethrowUnlessLasting(value, error));
      retries.noteShortage();
      clock.pass(1000);
    }
  }
}
