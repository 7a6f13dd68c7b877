package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Pattern;
import javax.net.ssl.SSLContext;

/** Speaks HTTP/1.1, and never sends anything twice. DESIGN.md says why this is no HttpClient. */
final class Connection {
  private static final int MAX_HEADERS = 200;
  private static final int MAX_HEADER = 64 << 10;
  private static final int MAX_BODY = 128 << 20; // far more than any node sends
  private static final int LINE_PART = 2048; // bytes that are searched for a line's end at once
  private static final Pattern STATUS = Pattern.compile("HTTP/1\\.[01] \\d{3}( .*)?");

  private final Platform.Wire wire;
  private final SSLContext tls;
  private final InputStream in;
  private boolean used;

  // Of the current response.
  private Framing framing;
  private long left; // bytes of the body, or of its current chunk
  private boolean keepAlive = true;

  Connection(Platform.Wire wire, SSLContext tls) throws IOException {
    this.wire = wire;
    this.tls = tls;
    this.in = new BufferedInputStream(wire.input());
  }

  /** Sends a request, and reads its response up to the body. */
  Head exchange(byte[] request) throws IOException {
    used = true;
    try {
      wire.output().write(request);
    } catch (IOException e) {
      keepAlive = false; // a node may refuse a large body and hang up early, so read on
    }
    Head head = readHead();
    while (head.status() < 200) {
      head = readHead();
    }
    framing = Framing.LENGTH;
    left = 0;
    boolean hasBody = head.status() != 204 && head.status() != 304; // whatever the headers say
    if (hasBody && "chunked".equalsIgnoreCase(head.text("Transfer-Encoding"))) {
      framing = Framing.FIRST_CHUNK;
    } else if (hasBody && head.has("Content-Length")) {
      left = parseLength(head.text("Content-Length"), 10);
    } else if (hasBody) {
      framing = Framing.UNTIL_CLOSE;
      left = Long.MAX_VALUE;
    }
    keepAlive &= left != Long.MAX_VALUE && !"close".equalsIgnoreCase(head.text("Connection"));
    return head;
  }

  byte[] readBody() throws IOException {
    var body = new ByteArrayOutputStream();
    while (hasMore()) {
      byte[] part = in.readNBytes((int) Math.min(left, MAX_HEADER));
      if (part.length == 0 && framing == Framing.UNTIL_CLOSE) {
        break;
      }
      if (part.length == 0 || body.size() > MAX_BODY) {
        throw new IOException("the response is incomplete or too long");
      }
      left -= part.length;
      body.writeBytes(part);
    }
    return body.toByteArray();
  }

  /** Reads one whole line of an endless body. */
  byte[] readBodyLine() throws IOException {
    var line = new ByteArrayOutputStream();
    var part = new byte[LINE_PART];
    while (line.size() <= MAX_BODY) {
      int count = peekBody(part);
      int end = 0;
      while (end < count && part[end] != '\n') {
        end++;
      }
      line.write(part, 0, end);
      if (end < count) {
        skipBody(end + 1);
        return line.toByteArray();
      }
      skipBody(count);
    }
    throw new IOException("a line is too long");
  }

  boolean isReusable(SSLContext currentTls) {
    return keepAlive && tls == currentTls && wire.isQuiet();
  }

  /** Reports whether it has had a request. */
  boolean isUsed() {
    return used;
  }

  void setDeadline(long deadline) {
    wire.setDeadline(deadline);
  }

  void close() {
    wire.close();
  }

  private Head readHead() throws IOException {
    String status = readText();
    if (!STATUS.matcher(status).matches()) {
      throw new IOException("the response is not HTTP");
    }
    keepAlive &= status.startsWith("HTTP/1.1");
    return new Head(Integer.parseInt(status.split(" ")[1]), readHeaders());
  }

  private Map<String, String> readHeaders() throws IOException {
    var headers = new TreeMap<String, String>(String.CASE_INSENSITIVE_ORDER);
    for (String line = readText(); !line.isEmpty(); line = readText()) {
      String[] parts = line.split(":", 2);
      if (parts.length < 2 || headers.size() == MAX_HEADERS) {
        throw new IOException("the response has damaged headers");
      }
      headers.put(parts[0], parts[1].trim());
    }
    return headers;
  }

  /** Waits for more of the body, and copies it without consuming it. Returns the length. */
  private int peekBody(byte[] part) throws IOException {
    if (hasMore()) {
      in.mark(part.length);
      int count = in.read(part, 0, (int) Math.min(left, part.length));
      in.reset();
      if (count > 0) {
        return count;
      }
    }
    throw new IOException("the connection was closed");
  }

  private void skipBody(int count) throws IOException {
    in.skipNBytes(count);
    left -= count;
  }

  /** Reports whether the body continues, and moves to its next chunk if necessary. */
  private boolean hasMore() throws IOException {
    if (left == 0 && framing != Framing.LENGTH) {
      if (framing == Framing.CHUNKS && !readText().isEmpty()) {
        throw new IOException("the response has a damaged chunk");
      }
      left = parseLength(readText().split(";", 2)[0].trim(), 16);
      framing = left > 0 ? Framing.CHUNKS : Framing.LENGTH;
      if (left == 0) {
        readHeaders(); // the trailer
      }
    }
    return left > 0;
  }

  private String readText() throws IOException {
    var line = new ByteArrayOutputStream();
    for (int b = in.read(); b != '\n'; b = in.read()) {
      if (b < 0 || line.size() == MAX_HEADER) {
        throw new IOException(b < 0 ? "the connection was closed" : "a line is too long");
      }
      line.write(b);
    }
    return line.toString(UTF_8).trim();
  }

  private static long parseLength(String text, int radix) throws IOException {
    try {
      return Integer.toUnsignedLong(Integer.parseUnsignedInt(text, radix));
    } catch (NumberFormatException e) {
      throw new IOException("the response has a damaged length", e);
    }
  }

  enum Framing { LENGTH, FIRST_CHUNK, CHUNKS, UNTIL_CLOSE }
}
