package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** If this fails, a cluster that has yet to be filled erases a program's values and its cache. */
class EmptyClusterTest extends Story {
  @Test
  void optionalLayersOutlastIt(@TempDir Path folder) {
    var options = ConfigOptions.of(prefix).withOptional(prefix).withCache(folder.resolve("cache"));
    other.put(key, "old");
    LiveConfig<Map<String, Object>> config = kv.config(options, ConfigDocument::toMap);
    Remote replacement = Remote.startCluster(Map.of());
    try (Fencekv there = replacement.client().build()) {
      gate.send("reroute", Map.of("endpoints", List.of(replacement.endpoints())));
      Remote.await(() -> config.get().isEmpty()
          || config.problem().filter(DocumentException.class::isInstance).isPresent());
      assertEquals(Map.of("k", "old"), config.get());
      try (var restarted = kv.config(options, ConfigDocument::toMap)) {
        assertEquals(Map.of("k", "old"), restarted.get());
      }
      try (var refusingTheCache = kv.config(options, EmptyClusterTest::onlyEmpty)) {
        assertEquals(Map.of(), refusingTheCache.get());
      }

      there.put(key, "new");
      Remote.await(() -> config.get().equals(Map.of("k", "new")));
      there.delete(key);
      Remote.await(() -> config.get().isEmpty());
    }
  }

  private static Map<String, Object> onlyEmpty(ConfigDocument document) {
    assertEquals(Map.of(), document.toMap());
    return document.toMap();
  }
}
