package io.fencekv;

import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Compares the names of keys with Java's. Properties and .env files have no sections, so one flat
 * name holds a whole path there, as in db.host, zones[0] and DB_HOST.
 */
final class Names {
  private static final Pattern SEPARATOR = Pattern.compile("\\.|\\[([^\\]]*)]");
  private static final Pattern CAPITALS_SEPARATOR = Pattern.compile("_|" + SEPARATOR.pattern());

  private Names() {}

  /** Returns the candidate with exactly that name, or else all with a similar one. */
  static List<?> matches(String name, Collection<?> all, Function<Object, String> nameOf) {
    for (String ignored : List.of("", "_-", "_-.")) {
      Function<String, String> same = text -> ignored.isEmpty() ? text : fold(text, ignored);
      String wanted = same.apply(name);
      var found = new ArrayList<>();
      for (Object each : all) {
        if (same.apply(nameOf.apply(each)).equals(wanted)) {
          found.add(each);
        }
      }
      if (!found.isEmpty()) {
        return found;
      }
    }
    return List.of();
  }

  /** Returns the fields whose flat names continue after a name, with the rest as their names. */
  static Map<Object, Object> below(String name, Map<?, ?> fields) {
    var section = new LinkedHashMap<>();
    fields.forEach((key, value) -> {
      String flat = key.toString();
      for (Matcher at = separators(flat); at.find();) {
        if (fold(flat.substring(0, at.start()), "_-.").equals(fold(name, "_-."))) {
          section.put(rest(flat, at), value);
          return;
        }
      }
    });
    return section;
  }

  /**
   * Turns the first part of each flat name into a section. A name stays whole if its value is a
   * section already, or with onlyIndexes if it is a list or has no brackets.
   */
  static Map<Object, Object> nest(Map<?, ?> fields, boolean onlyIndexes) {
    var nested = new LinkedHashMap<>();
    var sections = new HashMap<String, Map<Object, Object>>();
    // This follows the rules of join, which would copy the section for each of its keys.
    BiConsumer<String, Map<?, ?>> extend = (name, more) -> {
      Map<Object, Object> section = sections.computeIfAbsent(name, unused -> new LinkedHashMap<>());
      more.forEach(section::putIfAbsent);
      nested.put(name, section);
    };
    fields.forEach((key, value) -> {
      String flat = key.toString();
      Matcher at = separators(flat);
      boolean whole = value == null || onlyIndexes && value instanceof List;
      if (value instanceof Map<?, ?> section) {
        extend.accept(flat, section);
      } else if (whole || !at.find(onlyIndexes ? index(flat) : 0)) {
        nested.putIfAbsent(flat, value);
      } else {
        extend.accept(flat.substring(0, at.start()), Map.of(rest(flat, at), value));
      }
    });
    return nested;
  }

  /** Joins two sections, of which the first wins. A section wins over a single value. */
  static Object join(Object first, Object second) {
    if (first instanceof Map<?, ?> one && second instanceof Map<?, ?> other) {
      var both = new LinkedHashMap<Object, Object>(one);
      other.forEach(both::putIfAbsent);
      return both;
    }
    return second instanceof Map ? second : first;
  }

  private static int index(String flat) {
    return flat.contains("[") ? flat.indexOf('[') : flat.length();
  }

  // An underscore only separates in capitals, because max_rps is one word in YAML and TOML.
  private static Matcher separators(String flat) {
    boolean capitals = flat.equals(flat.toUpperCase(Locale.ROOT));
    return (capitals ? CAPITALS_SEPARATOR : SEPARATOR).matcher(flat);
  }

  private static String rest(String flat, Matcher at) {
    return (at.group(1) == null ? "" : at.group(1)) + flat.substring(at.end());
  }

  private static String fold(String name, String ignored) {
    var folded = new StringBuilder();
    for (char c : name.toCharArray()) {
      if (ignored.indexOf(c) < 0) {
        folded.append(c);
      }
    }
    return folded.toString().toLowerCase(Locale.ROOT);
  }
}
