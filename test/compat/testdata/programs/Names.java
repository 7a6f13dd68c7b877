import java.lang.module.ModuleFinder;
import java.lang.module.ModuleReference;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.Type;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Prints the public API of a module. A change that keeps a program from compiling or linking takes
 * away a line, and an addition doesn't.
 */
final class Names {
  private Names() {}

  public static void main(String[] args) throws Exception {
    ModuleReference module = ModuleFinder.of(Path.of(args[0])).findAll().iterator().next();
    List<String> exported = module.descriptor().exports().stream()
        .filter(e -> !e.isQualified()).map(e -> e.source()).toList();
    exported.forEach(name -> show("module " + module.descriptor().name() + " exports " + name));
    for (String file : module.open().list().filter(f -> f.matches(".*/.*\\.class")).toList()) {
      String name = file.substring(0, file.lastIndexOf('.')).replace('/', '.');
      Class<?> type = Class.forName(name, false, Names.class.getClassLoader());
      if (exported.contains(type.getPackageName()) && isPublic(type)) {
        showType(type);
      }
    }
  }

  private static boolean isPublic(Class<?> type) {
    return type == null
        || Modifier.isPublic(type.getModifiers()) && isPublic(type.getEnclosingClass());
  }

  private static void showType(Class<?> type) {
    String name = type.getName();
    show(name + (type.isInterface() ? " interface" : " class"));
    showParents(name, type);
    for (Field field : type.getFields()) {
      show(nameOf(type, field) + " " + field.getGenericType().getTypeName());
    }
    for (Executable constructor : type.getConstructors()) {
      showCall("new " + name, constructor, type, type);
    }
    for (Method m : type.getMethods()) {
      if (m.getDeclaringClass().getClassLoader() == type.getClassLoader()) {
        showCall(nameOf(type, m), m, m.getReturnType(), m.getGenericReturnType());
      }
    }
    boolean open = !Modifier.isFinal(type.getModifiers()) && !type.isSealed();
    if (open && (type.isInterface() || type.getConstructors().length > 0)) {
      show(name + " is implemented with " + Stream.of(type.getMethods())
          .filter(m -> Modifier.isAbstract(m.getModifiers()))
          .map(Method::getName).sorted().toList());
    }
  }

  private static void showParents(String name, Class<?> type) {
    Stream.concat(Stream.ofNullable(type.getSuperclass()), Arrays.stream(type.getInterfaces()))
        .forEach(parent -> {
          if (parent != Object.class && isPublic(parent)) {
            show(name + " is " + parent.getName());
          }
          showParents(name, parent);
        });
  }

  /** Shows what the JVM links to, and what the compiler sees. */
  private static void showCall(String name, Executable call, Type erased, Type result) {
    show(name + list(call.getParameterTypes()) + " " + erased.getTypeName());
    List<String> checked = Arrays.stream(call.getExceptionTypes())
        .filter(e -> !RuntimeException.class.isAssignableFrom(e))
        .map(Class::getName).sorted().toList();
    show(name + list(call.getGenericParameterTypes()) + " " + result.getTypeName()
        + (call.isVarArgs() ? " varargs" : "") + " throws " + checked);
  }

  private static String nameOf(Class<?> type, Member member) {
    String kind = Modifier.isStatic(member.getModifiers()) ? "static " : "";
    return kind + type.getName() + "." + member.getName();
  }

  private static String list(Type[] types) {
    return Stream.of(types).map(Type::getTypeName).collect(Collectors.joining(", ", "(", ")"));
  }

  private static void show(String line) {
    System.out.println("java " + line.replace("io.fencekv.", "").replace("java.lang.", ""));
  }
}
