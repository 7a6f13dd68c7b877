package io.fencekv;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.Collections;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Pattern;

/** The merged layers of a {@link LiveConfig} at one moment. It is immutable. */
public final class ConfigDocument {
  private static final Pattern LONE_SURROGATE = Pattern.compile("\\p{Cs}");
  private static final Pattern INTEGER = Pattern.compile("-?\\d+");

  private final Map<?, ?> fields;
  private final String digest;

  private ConfigDocument(Map<?, ?> fields, String digest) {
    this.fields = fields;
    this.digest = digest;
  }

  /** Returns the document as JSON, for your own mapper. Numbers keep their digits. */
  public String json() {
    return LONE_SURROGATE.matcher(Json.write(fields))
        .replaceAll(half -> "\\\\u" + HexFormat.of().toHexDigits(half.group().charAt(0)));
  }

  /**
   * Returns the document as unmodifiable maps and lists. A single value is a String, Boolean, Long,
   * BigInteger, BigDecimal or null.
   */
  public Map<String, Object> toMap() {
    return toMap(ConfigDocument::toNumber);
  }

  /** Is like {@link #toMap()}, but a function makes each number from its spelling in JSON. */
  public Map<String, Object> toMap(Function<String, ?> numbers) {
    return toSection(fields, numbers);
  }

  /**
   * Converts the document into a record, by the rules of {@link Fencekv#load}.
   *
   * @throws DocumentException if it doesn't fit, or the record's constructor throws
   */
  public <T extends Record> T bind(Class<T> type) {
    return Binder.bind(type.getSimpleName(), new Json(fields), type);
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof ConfigDocument that && fields.equals(that.fields);
  }

  @Override
  public int hashCode() {
    return fields.hashCode();
  }

  /** Shows no values, because they may be secret. */
  @Override
  public String toString() {
    return "ConfigDocument" + fields.keySet();
  }

  /** Returns the document in a response or a cache, or null if there is none. */
  static ConfigDocument in(Json envelope) {
    return envelope.fields().get("document") instanceof Map<?, ?> document
        ? new ConfigDocument(document, envelope.text("digest")) : null;
  }

  boolean isEmpty() {
    return fields.isEmpty();
  }

  String digest() {
    return digest;
  }

  private static Map<String, Object> toSection(Map<?, ?> parsed, Function<String, ?> numbers) {
    var section = new LinkedHashMap<String, Object>();
    parsed.forEach((name, value) -> section.put(name.toString(), toValue(value, numbers)));
    return Collections.unmodifiableMap(section);
  }

  private static Object toValue(Object parsed, Function<String, ?> numbers) {
    if (parsed instanceof Map<?, ?> section) {
      return toSection(section, numbers);
    }
    if (parsed instanceof List<?> items) {
      return items.stream().map(item -> toValue(item, numbers)).toList();
    }
    return parsed instanceof JsonParser.Numeral numeral ? numbers.apply(numeral.text()) : parsed;
  }

  private static Number toNumber(String digits) {
    if (!INTEGER.matcher(digits).matches()) {
      return new BigDecimal(digits);
    }
    var whole = new BigInteger(digits);
    return whole.bitLength() < Long.SIZE ? Long.valueOf(whole.longValue()) : whole;
  }
}
