package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HexFormat;

/** Converts text for requests and messages, and reads it from files. */
final class Text {
  private static final int MAX_FILE = 4 << 20;

  private Text() {}

  /** Unlike getBytes, this doesn't turn half of a surrogate pair into a question mark. */
  static byte[] utf8(String text) {
    if (!UTF_8.newEncoder().canEncode(text)) {
      throw new IllegalArgumentException("the text has half of a surrogate pair");
    }
    return text.getBytes(UTF_8);
  }

  /** Escapes a path, or a value in a query. */
  static String escape(String text) {
    var escaped = new StringBuilder();
    for (byte b : utf8(text)) {
      if (b > 0 && (Character.isLetterOrDigit(b) || "/-._~".indexOf(b) >= 0)) {
        escaped.append((char) b);
      } else {
        escaped.append('%').append(HexFormat.of().withUpperCase().toHexDigits(b));
      }
    }
    return escaped.toString();
  }

  static String printable(String text) {
    return text.replaceAll("[\\p{Cc}\\p{Cf}]", " ");
  }

  static String reason(Throwable e) {
    return e.getMessage() == null ? e.getClass().getSimpleName() : e.getMessage();
  }

  /**
   * Reads a file in UTF-8, or in UTF-16 with a byte order mark. A name that leads to no file
   * may be the secret itself, so the error then names only the setting.
   */
  static String read(String setting, Path file) {
    byte[] data;
    try (InputStream in = Files.newInputStream(file)) {
      data = in.readNBytes(MAX_FILE + 1);
    } catch (IOException e) {
      if (!Files.exists(file)) {
        throw new IllegalArgumentException(
            setting + " names no file that this process can see. Give a path, not the contents");
      }
      throw new IllegalArgumentException("can't read " + file + ": " + e, e);
    }
    if (data.length > MAX_FILE) {
      throw new IllegalArgumentException(file + " is larger than 4 MiB");
    }
    String start = HexFormat.of().formatHex(data, 0, Math.min(data.length, 2));
    boolean isUtf16 = start.equals("fffe") || start.equals("feff");
    String text = new String(data, isUtf16 ? UTF_16 : UTF_8).replaceFirst("^\\x{feff}", "");
    if (text.trim().indexOf(0) >= 0) { // some programs end a PEM file with a zero byte
      throw new IllegalArgumentException(file + " is damaged or not UTF-8. Save it as UTF-8");
    }
    return text;
  }
}
