package io.fencekv;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses single values from text, because keys of .env and properties files have no other type. */
final class Scalars {
  private static final Pattern DURATION_PART = Pattern.compile("([\\d.]+)(ns|us|µs|ms|s|m|h|d)");
  private static final Map<String, Long> NANOS = Map.of("ns", 1L, "us", 1000L, "µs", 1000L,
      "ms", 1_000_000L, "s", 1_000_000_000L, "m", 60_000_000_000L, "h", 3_600_000_000_000L,
      "d", 86_400_000_000_000L);
  private static final Pattern DIGIT_SEPARATOR =
      Pattern.compile("(?<=\\p{XDigit})_(?=\\p{XDigit})");
  private static final Pattern WITH_BASE = Pattern.compile("([-+]?)0([xob])(\\p{XDigit}+)");
  private static final Map<String, Integer> BASES = Map.of("x", 16, "o", 8, "b", 2);
  private static final List<String> TRUE = List.of("true", "yes", "on", "1");
  private static final List<String> FALSE = List.of("false", "no", "off", "0");
  private static final Map<Class<?>, Class<?>> BOXES = Map.of(boolean.class, Boolean.class,
      int.class, Integer.class, long.class, Long.class, double.class, Double.class);

  private static final Map<Class<?>, Function<String, Object>> PARSERS = Map.ofEntries(
      Map.entry(Boolean.class, Scalars::parseBoolean),
      Map.entry(Integer.class, text -> parseNumber(text).intValueExact()),
      Map.entry(Long.class, text -> parseNumber(text).longValueExact()),
      Map.entry(Double.class, Scalars::parseDouble),
      Map.entry(BigDecimal.class, Scalars::parseNumber),
      Map.entry(URI.class, URI::create),
      Map.entry(Duration.class, Scalars::parseDuration),
      Map.entry(Instant.class, text -> Instant.parse(isoTime(text))),
      Map.entry(OffsetDateTime.class, text -> OffsetDateTime.parse(isoTime(text))),
      Map.entry(LocalDateTime.class, text -> LocalDateTime.parse(isoTime(text))),
      Map.entry(LocalDate.class, LocalDate::parse),
      Map.entry(LocalTime.class, LocalTime::parse));

  private Scalars() {}

  /** Returns the parser of a type, or null. Only a String keeps the spaces around its text. */
  static Function<String, Object> parser(Class<?> type) {
    if (type == String.class) {
      return text -> text;
    }
    Function<String, Object> parser = type.isEnum() ? text -> parseConstant(text, type)
        : PARSERS.get(BOXES.getOrDefault(type, type));
    return parser == null ? null : parser.compose(String::strip);
  }

  private static Object parseConstant(String text, Class<?> type) {
    List<?> found = Names.matches(text, Arrays.asList(type.getEnumConstants()),
        constant -> ((Enum<?>) constant).name());
    if (found.size() != 1) {
      throw new IllegalArgumentException();
    }
    return found.get(0);
  }

  private static boolean parseBoolean(String text) {
    String word = text.toLowerCase(Locale.ROOT);
    if (!TRUE.contains(word) && !FALSE.contains(word)) {
      throw new IllegalArgumentException();
    }
    return TRUE.contains(word);
  }

  private static BigDecimal parseNumber(String text) {
    String plain = DIGIT_SEPARATOR.matcher(text).replaceAll("");
    Matcher number = WITH_BASE.matcher(plain);
    if (!number.matches()) {
      return new BigDecimal(plain);
    }
    int base = BASES.get(number.group(2));
    return new BigDecimal(new BigInteger(number.group(1) + number.group(3), base));
  }

  private static double parseDouble(String text) {
    double value = parseNumber(text).doubleValue();
    if (Double.isInfinite(value)) {
      throw new ArithmeticException();
    }
    return value;
  }

  private static Duration parseDuration(String text) {
    if (text.isEmpty() || !DURATION_PART.matcher(text).replaceAll("").isEmpty()) {
      return "0".equals(text) ? Duration.ZERO : Duration.parse(text);
    }
    return Duration.ofNanos(DURATION_PART.matcher(text).results()
        .map(p -> new BigDecimal(p.group(1)).multiply(BigDecimal.valueOf(NANOS.get(p.group(2)))))
        .reduce(BigDecimal.ZERO, BigDecimal::add).longValueExact());
  }

  /** TOML and YAML allow a space between the date and the time. */
  private static String isoTime(String text) {
    return text.replaceFirst(" ", "T");
  }
}
