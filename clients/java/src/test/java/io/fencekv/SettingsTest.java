package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** If these fail, a mistake shows late or leaks a secret. These clients never connect. */
class SettingsTest {
  @Test
  void secretNeedsTlsOrLoopback() {
    for (String url : List.of("n1.invalid", "127.0.0.1.invalid", "localhost,192.0.2.1")) {
      FencekvBuilder builder = Fencekv.builder().endpoints(url).authToken("s");
      assertThrows(IllegalArgumentException.class, builder::build, url);
      builder.environment(Map.of("FENCEKV_INSECURE_ALLOW_PLAINTEXT", "true")).build().close();
    }
    Fencekv.builder().endpoints("https://n_1.invalid, [::1]:1/,127.0.0.2").authToken("s").build();
  }

  @Test
  void mistakesShowNoSecret() {
    for (String setting : List.of("ADDR=http://me:hidden@n1", "ADDR=n1/?hidden", "ADDR=,",
        "ADDR=n1:70000", "ADDR=ftp://n1", "AUTH_TOKEN=hidden\nword", "KEY=key.pem")) {
      String[] parts = ("FENCEKV_" + setting).split("=");
      FencekvBuilder builder = Fencekv.builder().environment(Map.of(parts[0], parts[1]));
      var e = assertThrows(IllegalArgumentException.class, builder::build, setting);
      assertFalse(e.getMessage().contains("hidden"), e.getMessage());
    }
  }

  @Test
  void keyInPlaceOfItsFileIsNotShown(@TempDir Path folder) throws IOException {
    String cert = Files.createFile(folder.resolve("cert.pem")).toString();
    for (String key : List.of("hidden", "hidden\n".repeat(1000), "hidden\0")) {
      var variables = Map.of("FENCEKV_ADDR", "n1.invalid", "FENCEKV_CERT", cert,
          "FENCEKV_KEY", key);
      var e = assertThrows(IllegalArgumentException.class,
          () -> Fencekv.builder().environment(variables).build());
      assertFalse(e.getMessage().contains("hidden"), e.getMessage());
      assertTrue(e.getMessage().contains("FENCEKV_KEY"), e.getMessage());
      assertNull(e.getCause());
    }
  }

  @Test
  void filesComeFromAnyEditor(@TempDir Path folder) throws IOException {
    for (String encoding : List.of("UTF-8", "UTF-16LE", "UTF-16BE", "UTF-32LE", "UTF-32BE")) {
      for (String mark : List.of("", Character.toString(0xfeff))) {
        Path file = Files.write(folder.resolve("s"), (mark + "fkv_1\r\n").getBytes(encoding));
        boolean isMarkedUtf16 = encoding.startsWith("UTF-16") && !mark.isEmpty();
        if (encoding.equals("UTF-8") || isMarkedUtf16) {
          assertEquals("fkv_1", Credential.check(Text.read("the setting", file)), encoding);
        } else {
          var e = assertThrows(IllegalArgumentException.class, () -> Text.read("it", file));
          assertTrue(e.getMessage().contains("Save it as UTF-8"), e.getMessage());
        }
      }
    }
  }

  @Test
  void registeredKeysAreThoseOfOtherClients() {
    assertEquals("web/[::1]:80", Registration.keyFor("web/", "[::1]:80"));
    assertEquals("web/e3b0c44298fc1c14", Registration.keyFor("web/", ""));
    assertEquals("web/5ec1f7e700f37c3d", Registration.keyFor("web/", ".."));
    assertEquals("web/a", Registration.keyFor("web/a", "b"));
  }
}
