package io.fencekv;

import java.io.IOException;
import java.lang.reflect.Constructor;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.RecordComponent;
import java.lang.reflect.Type;
import java.time.DateTimeException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.IntStream;

/** Converts a document into records. {@link Fencekv#load} has the rules. */
final class Binder {
  // The JVM would build them again for each record.
  private static final ClassValue<List<RecordComponent>> COMPONENTS = new ClassValue<>() {
    @Override
    protected List<RecordComponent> computeValue(Class<?> type) {
      return List.of(type.getRecordComponents());
    }
  };

  private Binder() {}

  static <T> T bind(String prefix, Json document, Class<T> type) {
    return type.cast(convert(prefix.replaceFirst("/$", ""), document.fields(), type));
  }

  private static Object convert(String path, Object value, Type type) {
    if (type instanceof ParameterizedType generic) {
      return toContainer(path, value, generic);
    }
    if (type instanceof Class<?> plain && plain.isRecord()) {
      return toRecord(path, section(path, value), plain);
    }
    Function<String, Object> parser = type instanceof Class<?> plain ? Scalars.parser(plain) : null;
    if (parser == null) {
      throw unsupported(path, type);
    }
    if (value == null || value instanceof Map || value instanceof List) {
      throw mismatch(path, value, (Class<?>) type);
    }
    try {
      return parser.apply(value.toString());
    } catch (IllegalArgumentException | ArithmeticException | DateTimeException e) {
      throw mismatch(path, value, (Class<?>) type); // the cause would show the value
    }
  }

  private static Object toContainer(String path, Object value, ParameterizedType type) {
    Type container = type.getRawType();
    Type[] of = type.getActualTypeArguments();
    if (container == Optional.class) {
      return toOptional(path, value, of[0]);
    }
    if (container == Map.class && of[0] == String.class) {
      Map<?, ?> fields = section(path, value);
      if (Shape.of(of[1]) != Shape.SINGLE) {
        fields = Names.nest(fields, Shape.of(of[1]) == Shape.LIST);
      }
      var map = new LinkedHashMap<>();
      try {
        fields.forEach((name, field) -> map.put(name, convert(path + "/" + name, field, of[1])));
      } catch (DocumentException e) {
        throw e.insideMap(path);
      }
      return Collections.unmodifiableMap(map);
    }
    if (container != List.class && container != Set.class) {
      throw unsupported(path, type);
    }
    List<?> items = items(path, value);
    List<Object> list = IntStream.range(0, items.size())
        .mapToObj(i -> convert(path + "[" + i + "]", items.get(i), of[0])).toList();
    return container == List.class ? list : Collections.unmodifiableSet(new LinkedHashSet<>(list));
  }

  private static Optional<?> toOptional(String path, Object value, Type type) {
    try {
      return Optional.ofNullable(value).map(present -> convert(path, present, type));
    } catch (DocumentException e) {
      if ("".equals(value)) { // a flat file has no other way to write null
        return Optional.empty();
      }
      throw e;
    }
  }

  private static Object toRecord(String path, Map<?, ?> fields, Class<?> type) {
    var unclaimed = new LinkedHashMap<Object, Object>(fields);
    var keys = new LinkedHashMap<RecordComponent, List<?>>();
    for (RecordComponent component : COMPONENTS.get(type)) {
      keys.put(component, keysOf(component, fields));
      keys.get(component).forEach(unclaimed::remove);
    }
    var values = new ArrayList<>();
    for (RecordComponent component : keys.keySet()) {
      List<?> names = keys.get(component);
      if (names.size() > 1) {
        throw new DocumentException(path, "has several keys for one component: " + names, null);
      }
      Object name = names.isEmpty() ? component.getName() : names.get(0);
      Object value = withFlatKeys(fields.get(name), component, unclaimed);
      values.add(convert(path + "/" + name, value, component.getGenericType()));
    }
    var types = COMPONENTS.get(type).stream().map(RecordComponent::getType).toList();
    try {
      Constructor<?> constructor = type.getDeclaredConstructor(types.toArray(new Class<?>[0]));
      constructor.trySetAccessible();
      return constructor.newInstance(values.toArray());
    } catch (InvocationTargetException e) {
      throw new DocumentException(path, "is invalid: " + Text.reason(e.getCause()), e.getCause());
    } catch (ReflectiveOperationException e) {
      throw new DocumentException(path, "needs the package of " + type + " open to io.fencekv", e);
    }
  }

  private static List<?> keysOf(RecordComponent component, Map<?, ?> fields) {
    return Names.matches(component.getName(), fields.keySet(), Object::toString);
  }

  /** Adds keys such as db.host or zones[0] to the value of the component db or zones. */
  private static Object withFlatKeys(Object value, RecordComponent component, Map<?, ?> fields) {
    Type type = required(component.getGenericType());
    Shape shape = Shape.of(type);
    boolean complete = shape == Shape.LIST ? value != null
        : value instanceof Map && !(type instanceof Class); // a record only takes what it lacks
    if (shape == Shape.SINGLE || complete) {
      return value;
    }
    Map<Object, Object> flat = Names.below(component.getName(), fields);
    if (shape == Shape.LIST) {
      flat.keySet().removeIf(name -> !name.toString().matches("\\d+([._\\[].*)?"));
    }
    boolean unused = flat.isEmpty() || type instanceof Class<?> plain && !usesAny(plain, flat);
    return unused ? value : Names.join(value, flat);
  }

  private static boolean usesAny(Class<?> type, Map<?, ?> fields) {
    return COMPONENTS.get(type).stream().anyMatch(component ->
        !keysOf(component, fields).isEmpty() || withFlatKeys(null, component, fields) != null);
  }

  private static Map<?, ?> section(String path, Object value) {
    Object parsed = value instanceof String text ? parseJson(path, text, Map.class) : value;
    if (parsed instanceof Map<?, ?> fields) {
      return fields;
    }
    throw mismatch(path, value, Map.class);
  }

  private static List<?> items(String path, Object value) {
    if (value instanceof List<?> list) {
      return list;
    }
    if (value instanceof Map<?, ?> fields && !fields.isEmpty()) {
      Map<?, ?> numbered = Names.nest(fields, false);
      var indexes = IntStream.range(0, numbered.size()).mapToObj(Integer::toString).toList();
      if (!numbered.keySet().containsAll(indexes)) {
        throw new DocumentException(path, "is not a valid List, with indexes from 0", null);
      }
      return indexes.stream().map(numbered::get).toList();
    }
    if (value == null || value instanceof Map) {
      throw mismatch(path, value, List.class);
    }
    String text = value.toString().strip();
    if (text.startsWith("[") && text.endsWith("]")) {
      return (List<?>) parseJson(path, text, List.class);
    }
    return text.isEmpty() ? List.of() : List.of(text.split("\\s*,\\s*", -1));
  }

  private static Object parseJson(String path, String text, Class<?> wanted) {
    try {
      return JsonParser.parse(text);
    } catch (IOException e) {
      throw mismatch(path, text, wanted);
    }
  }

  private static Type required(Type type) {
    return type instanceof ParameterizedType generic && generic.getRawType() == Optional.class
        ? generic.getActualTypeArguments()[0] : type;
  }

  private static DocumentException mismatch(String path, Object value, Class<?> wanted) {
    String why = value == null ? "is missing" : "is not a valid " + wanted.getSimpleName();
    return new DocumentException(path, why, null);
  }

  private static DocumentException unsupported(String path, Type type) {
    return new DocumentException(path, "has the unsupported type " + type.getTypeName(), null);
  }

  private enum Shape {
    SINGLE, LIST, SECTION;

    static Shape of(Type type) {
      if (required(type) instanceof ParameterizedType generic) {
        return generic.getRawType() == Map.class ? SECTION : LIST;
      }
      return required(type) instanceof Class<?> plain && plain.isRecord() ? SECTION : SINGLE;
    }
  }
}
