package io.fencekv;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Scanner;
import java.util.TreeMap;

/** The consumer of test/clients/stages_test.go. */
final class StagedProgram {
  private static final Scanner VERDICTS = new Scanner(System.in, UTF_8);

  private StagedProgram() {}

  public static void main(String[] args) throws InterruptedException {
    Fencekv kv = Fencekv.fromEnvironment();
    Runtime.getRuntime().addShutdownHook(new Thread(kv::close));
    try (LiveConsumer<String> verdict = kv.follow("app/", "Java", StagedProgram::use)) {
      while ("accept".equals(verdict.get())) {
        Thread.sleep(50);
      }
      throw new IllegalStateException(verdict.get());
    }
  }

  private static String use(Tree tree) {
    var values = new TreeMap<String, String>();
    tree.entries().forEach((key, entry) -> values.put(key, entry.text()));
    System.out.println(Json.write(values));
    String verdict = VERDICTS.nextLine();
    if (!"accept".equals(verdict)) {
      throw new IllegalArgumentException(verdict);
    }
    return verdict;
  }
}
