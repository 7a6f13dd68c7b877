package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.time.Duration;
import java.util.List;
import org.junit.jupiter.api.Test;

/** If these fail, a proxy or a stalled server makes a call hang, or return half of a value. */
class ConnectionTest {
  private static final String OK = "HTTP/1.1 200 OK\r\n";
  private static final String CHUNKED = OK + "transfer-encoding: chunked\r\n\r\n";

  private final SkewedClock clock = new SkewedClock();

  @Test
  void readsEveryFraming() throws IOException {
    for (String response : List.of(OK + "content-length: 3\r\n\r\nabc", OK + "\r\nabc",
        "HTTP/1.1 100 Continue\r\n\r\n" + CHUNKED + "1;x\r\na\r\n2\r\nbc\r\n0\r\nA: b\r\n\r\n")) {
      assertEquals("abc", read(response, 0, true));
    }
  }

  @Test
  void readsLinesAcrossChunks() throws IOException {
    for (int length : new int[] {0, 1, 2047, 2048, 8191, 8192, 10_000}) {
      String line = "x".repeat(length);
      String response = CHUNKED + chunk("a\nb") + chunk(line + "\n" + line) + chunk("\n\nhalf");
      talk(response, 0, true, connection -> {
        for (String want : List.of("a", "b" + line, line, "")) {
          assertEquals(want, new String(connection.readBodyLine(), UTF_8));
        }
        return assertThrows(IOException.class, connection::readBodyLine);
      });
    }
  }

  @Test
  void refusesDamagedResponses() {
    for (String response : List.of("", "SSH-2.0\r\n", OK, OK + "Content-Length: 4\r\n\r\nabc",
        OK + "Content-Length: -1\r\n\r\n", CHUNKED + "1\r\na\r\n", CHUNKED + "z\r\n",
        CHUNKED + "1\r\nab\r\n0\r\n\r\n", OK + "no colon\r\n\r\n")) {
      assertThrows(IOException.class, () -> read(response, 0, true), response);
    }
  }

  @Test
  void deadlineCoversBothBodies() {
    assertThrows(IOException.class, () -> read(OK + "\r\nabc", 0, false));
    assertThrows(IOException.class, () -> read("", 32 << 20, false));
  }

  @Test
  void pauseUsesLittleOfTheTimeout() {
    long before = clock.running();
    clock.freeze(Duration.ofMinutes(1));
    assertEquals(2 * Platform.TICK, clock.running() - before);
  }

  private static String chunk(String text) {
    return Integer.toHexString(text.length()) + "\r\n" + text + "\r\n";
  }

  private String read(String response, int requestBytes, boolean ends) throws IOException {
    return new String(talk(response, requestBytes, ends, Connection::readBody), UTF_8);
  }

  /** Talks to a server that reads nothing. Unless it ends its response, the deadline is short. */
  private <T> T talk(String response, int requestBytes, boolean ends, Reader<T> reader)
      throws IOException {
    try (var server = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
      Endpoint endpoint = Endpoint.parse("localhost:" + server.getLocalPort(), "http");
      Platform.Wire wire = clock.connect(endpoint, server.getInetAddress(), Long.MAX_VALUE);
      var connection = new Connection(wire, null);
      try (Socket peer = server.accept()) {
        peer.getOutputStream().write(Text.utf8(response));
        if (ends) {
          peer.shutdownOutput();
        } else {
          connection.setDeadline(clock.running() + 100);
        }
        connection.exchange(new byte[requestBytes]);
        return reader.read(connection);
      } finally {
        connection.close();
      }
    }
  }

  private interface Reader<T> {
    T read(Connection connection) throws IOException;
  }
}
