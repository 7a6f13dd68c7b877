package io.fencekv.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Compares fencekv.fenced-locks with the locks that the application takes. */
final class JobNames {
  private static final String ANNOTATION =
      "net.javacrumbs.shedlock.spring.annotation.SchedulerLock";
  private static final String EXPRESSION = "#{";

  private final FencekvProperties settings;
  private final Beans beans;

  JobNames(FencekvProperties settings, Beans beans) {
    this.settings = settings;
    this.beans = beans;
  }

  /**
   * An entry that matches no job may be a mistake, or a lock that code takes. That matters only if
   * it could have meant a job, so the application is asked to declare those.
   */
  List<String> gaps() {
    Set<String> jobs = findJobs();
    List<String> undeclared = jobs.stream().filter(settings::isUndeclared)
        .filter(job -> settings.fencedLocks().stream().noneMatch(entry -> mayCover(entry, job)))
        .toList();
    List<String> gaps = new ArrayList<>();
    for (String entry : settings.fencedLocks()) {
      if (jobs.stream().anyMatch(job -> mayCover(entry, job)) && !entry.endsWith("*")) {
        continue;
      }
      if (entry.contains("*")) {
        gaps.add(wrongEntry(entry, "but * is no wildcard",
            "Write whole names, or a prefix that ends in a slash."));
      } else if (!undeclared.isEmpty()) {
        gaps.add(wrongEntry(entry, "which matches no job, and " + undeclared + " have no token",
            "Write the whole name, or a prefix that ends in a slash. If the entry is right, add "
                + "those jobs to fencekv.unfenced."));
      }
    }
    return gaps;
  }

  /** Finds the entries that narrowly miss a lock. The start can't see locks that code takes. */
  List<String> gapsOf(String lock) {
    if (!settings.isUndeclared(lock)) {
      return List.of();
    }
    return settings.fencedLocks().stream()
        .filter(entry -> lock.startsWith(entry + "/")
            || FencekvProperties.covers(settings.shedlockPrefix() + entry, lock))
        .map(entry -> wrongEntry(entry, "which lacks a last slash or the shedlock-prefix to cover "
            + "a lock in use", "Correct it. If it is right, add that lock to fencekv.unfenced."))
        .toList();
  }

  private static String wrongEntry(String entry, String problem, String remedy) {
    return "fencekv.fenced-locks has " + entry + ", " + problem + "\n" + remedy;
  }

  /** Of a name with an expression, only the beginning is known. */
  private static boolean mayCover(String entry, String job) {
    int expression = job.indexOf(EXPRESSION);
    return FencekvProperties.covers(entry, job)
        || expression >= 0 && entry.startsWith(job.substring(0, expression));
  }

  private Set<String> findJobs() {
    Set<String> locks = new TreeSet<>();
    for (String bean : beans.namesOf(Object.class)) {
      Class<?> type = beans.targetType(bean);
      if (type == null || !AnnotationUtils.isCandidateClass(type, ANNOTATION)) {
        continue;
      }
      for (Method method : methodsOf(ClassUtils.getUserClass(type))) {
        MergedAnnotations.from(method, SearchStrategy.TYPE_HIERARCHY).get(ANNOTATION)
            .getValue("name", String.class).map(this::resolve)
            .ifPresent(name -> locks.add(settings.shedlockPrefix() + name));
      }
    }
    return locks;
  }

  private String resolve(String name) {
    try {
      return beans.factory().resolveEmbeddedValue(name);
    } catch (IllegalArgumentException e) { // ShedLock fails likewise, so the job never runs
      return null;
    }
  }

  private static Method[] methodsOf(Class<?> type) {
    try {
      return ReflectionUtils.getUniqueDeclaredMethods(type, ReflectionUtils.USER_DECLARED_METHODS);
    } catch (IllegalStateException e) { // a method needs a library that is missing
      return new Method[0];
    }
  }
}
