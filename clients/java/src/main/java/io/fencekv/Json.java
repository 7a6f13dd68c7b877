package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.util.Base64;
import java.util.Collection;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** A JSON object. Nodes leave out fields that are zero or empty, so a missing one reads as that. */
record Json(Map<?, ?> fields) {
  static final Json EMPTY = new Json(Map.of());
  private static final Pattern INTEGER = Pattern.compile("-?\\d{1,18}");

  static Json parse(byte[] text) throws IOException {
    if (JsonParser.parse(new String(text, UTF_8)) instanceof Map<?, ?> map) {
      return new Json(map);
    }
    throw new IOException("the JSON is no object");
  }

  /** Encodes maps, collections, strings, numbers and booleans, and bytes as Base64. */
  static String write(Object value) {
    if (value instanceof Map<?, ?> map) {
      return map.entrySet().stream()
          .map(field -> write(field.getKey()) + ":" + write(field.getValue()))
          .collect(Collectors.joining(",", "{", "}"));
    }
    if (value instanceof Collection<?> items) {
      return items.stream().map(Json::write).collect(Collectors.joining(",", "[", "]"));
    }
    if (value instanceof byte[] bytes) {
      return '"' + Base64.getEncoder().encodeToString(bytes) + '"';
    }
    return value instanceof String text ? quote(text) : String.valueOf(value);
  }

  static String quote(String text) {
    var quoted = new StringBuilder("\"");
    for (char c : text.toCharArray()) {
      if (c < ' ') {
        quoted.append("\\u").append(HexFormat.of().toHexDigits(c));
      } else {
        quoted.append(c == '"' || c == '\\' ? "\\" : "").append(c);
      }
    }
    return quoted.append('"').toString();
  }

  boolean has(String name) {
    return fields.containsKey(name);
  }

  String text(String name) {
    return fields.get(name) instanceof String text ? text : "";
  }

  long number(String name) {
    String text = String.valueOf(fields.get(name));
    return INTEGER.matcher(text).matches() ? Long.parseLong(text) : 0;
  }

  boolean is(String name) {
    return Boolean.TRUE.equals(fields.get(name));
  }

  List<?> list(String name) {
    return fields.get(name) instanceof List<?> list ? list : List.of();
  }

  List<Json> objects(String name) {
    return list(name).stream().map(it -> it instanceof Map<?, ?> m ? new Json(m) : EMPTY).toList();
  }
}
