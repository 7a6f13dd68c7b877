import com.sun.source.tree.MemberReferenceTree;
import com.sun.source.tree.MethodInvocationTree;
import com.sun.source.tree.MethodTree;
import com.sun.source.tree.NewClassTree;
import com.sun.source.tree.SynchronizedTree;
import com.sun.source.tree.TryTree;
import com.sun.source.util.JavacTask;
import com.sun.source.util.TreePath;
import com.sun.source.util.TreePathScanner;
import com.sun.source.util.Trees;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import javax.lang.model.element.Element;
import javax.lang.model.element.ExecutableElement;
import javax.lang.model.element.Modifier;
import javax.lang.model.element.TypeElement;
import javax.tools.ToolProvider;

/**
 * Prints the methods of some source files that may block inside a monitor, each with one chain of
 * calls. It follows calls through the files. Any other call may block, unless it is listed here.
 */
final class Monitors {
  private static final Pattern NEVER_BLOCKS = Pattern.compile("""
      java.lang.(String|StringBuilder|Math|Character|Boolean|Integer|Long|Double|Number|Class)#.*
      | java.lang.(Record|Throwable|\\w*Exception)#(<init>|get.*)
      | java.lang.(Object#(<init>|equals|getClass|toString) | Iterable#forEach)
      | java.lang.System#(nanoTime|currentTimeMillis)
      | java.lang.Thread#(<init>|setDaemon|start|isAlive|currentThread|isInterrupted)
      | java.lang.Thread#(get|set)ContextClassLoader
      | java.util.(\\w*(List|Map|Set|Deque)|Collections?|Objects|Optional\\w*|UUID|HexFormat)#.*
      | java.util.(stream|regex)[.].*
      | java.util.concurrent.atomic.AtomicReference#(get|set|getAndSet)
      | java.util.concurrent.(Future#isDone|FutureTask#<init>)
      """.replaceAll("\\s", ""));

  /** Calls that can't block in these places, because of what they are called on. */
  private static final Set<String> HARMLESS = Set.of(
      "io.fencekv.Term java.util.function.LongSupplier#getAsLong"); // reads the clocks

  /** These run their last argument in another thread. */
  private static final Set<String> STARTS_THREAD = Set.of("io.fencekv.Platform#start",
      "io.fencekv.SharedWork#start", "io.fencekv.SystemPlatform#startThread");

  private final JavacTask compiler;
  private final Trees trees;
  private final Map<ExecutableElement, TreePath> methods = new LinkedHashMap<>();
  private final List<TreePath> monitors = new ArrayList<>();
  private final Map<String, String> findings = new TreeMap<>();

  private Monitors(JavacTask compiler) {
    this.compiler = compiler;
    this.trees = Trees.instance(compiler);
  }

  public static void main(String[] files) throws IOException {
    var javac = ToolProvider.getSystemJavaCompiler();
    try (var manager = javac.getStandardFileManager(null, null, StandardCharsets.UTF_8)) {
      var task = javac.getTask(null, manager, null, null, null, manager.getJavaFileObjects(files));
      new Monitors((JavacTask) task).check();
    }
  }

  private void check() throws IOException {
    var units = compiler.parse();
    compiler.analyze();
    units.forEach(unit -> new Index().scan(unit, null));
    for (TreePath monitor : monitors) {
      Element method = methodAround(monitor);
      new Calls(name(method), "", new HashSet<>()).scan(monitor, null);
    }
    findings.forEach((method, chain) -> System.out.println(method + chain));
  }

  private Element methodAround(TreePath path) {
    return path.getLeaf() instanceof MethodTree ? trees.getElement(path)
        : methodAround(path.getParentPath());
  }

  private static String name(Element method) {
    return method.getEnclosingElement() + "#" + method.getSimpleName();
  }

  private final class Index extends TreePathScanner<Void, Void> {
    @Override
    public Void visitMethod(MethodTree tree, Void unused) {
      if (tree.getBody() != null) {
        methods.put((ExecutableElement) trees.getElement(getCurrentPath()), getCurrentPath());
      }
      if (tree.getModifiers().getFlags().contains(Modifier.SYNCHRONIZED)) {
        monitors.add(getCurrentPath());
      }
      return super.visitMethod(tree, null);
    }

    @Override
    public Void visitSynchronized(SynchronizedTree tree, Void unused) {
      monitors.add(getCurrentPath());
      return super.visitSynchronized(tree, null);
    }

    @Override
    public Void visitMethodInvocation(MethodInvocationTree tree, Void unused) {
      // A concurrent map runs the function inside its own monitor.
      if (name(trees.getElement(getCurrentPath())).matches("java.*Map#(compute.*|merge)")) {
        monitors.add(getCurrentPath());
      }
      return super.visitMethodInvocation(tree, null);
    }
  }

  private final class Calls extends TreePathScanner<Void, Void> {
    private final String holder;
    private final String chain;
    private final Set<Element> seen;

    Calls(String holder, String chain, Set<Element> seen) {
      this.holder = holder;
      this.chain = chain;
      this.seen = seen;
    }

    @Override
    public Void visitMethodInvocation(MethodInvocationTree tree, Void unused) {
      follow();
      if (STARTS_THREAD.contains(name(trees.getElement(getCurrentPath())))) {
        return scan(tree.getArguments().get(0), null);
      }
      return super.visitMethodInvocation(tree, null);
    }

    @Override
    public Void visitNewClass(NewClassTree tree, Void unused) {
      follow();
      return super.visitNewClass(tree, null);
    }

    @Override
    public Void visitMemberReference(MemberReferenceTree tree, Void unused) {
      follow();
      return super.visitMemberReference(tree, null);
    }

    @Override
    public Void visitTry(TryTree tree, Void unused) {
      if (!tree.getResources().isEmpty()) {
        findings.putIfAbsent(holder, chain + " > close");
      }
      return super.visitTry(tree, null);
    }

    private void follow() {
      var called = (ExecutableElement) trees.getElement(getCurrentPath());
      String longer = chain + " > " + name(called);
      if (trees.getTree(called.getEnclosingElement()) == null) {
        Element caller = methodAround(getCurrentPath()).getEnclosingElement();
        if (!NEVER_BLOCKS.matcher(name(called)).matches()
            && !HARMLESS.contains(caller + " " + name(called))) {
          findings.putIfAbsent(holder, longer);
        }
        return;
      }
      var targets = methods.keySet().stream().filter(method -> mayRun(method, called)).toList();
      if (targets.isEmpty() && called.getModifiers().contains(Modifier.ABSTRACT)) { // some lambda
        findings.putIfAbsent(holder, longer);
      }
      for (ExecutableElement target : targets) {
        if (seen.add(target)) {
          new Calls(holder, longer, seen).scan(methods.get(target), null);
        }
      }
    }

    private boolean mayRun(ExecutableElement method, ExecutableElement called) {
      var type = (TypeElement) method.getEnclosingElement();
      return method.equals(called) || compiler.getElements().overrides(method, called, type);
    }
  }
}
