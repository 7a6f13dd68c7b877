package boot;

import io.fencekv.spring.LiveProperties;
import java.util.function.Supplier;
import org.jasypt.encryption.StringEncryptor;

/** Jasypt wraps all property sources. */
final class Jasypt extends Cases {
  private static final String PASSWORD = "jasypt.encryptor.password=test";

  public void liveValuesAreDecrypted() throws Exception {
    shell("fencekv put encrypted/limits/items 1");
    try (var app = start(Life.WholeShop.class, Life.IMPORT + "fencekv:encrypted/", PASSWORD)) {
      Supplier<Limits> limits = app.getBean(LiveProperties.class).of(Limits.class);
      String five = app.getBean("lazyJasyptStringEncryptor", StringEncryptor.class).encrypt("5");
      shell("echo 'limits: {items: ENC(" + five + ")}' | fencekv apply - encrypted/ --bake 0s");
      expect(5, limits.get().items());
      fails("the old values are back",
          () -> shell("echo 'limits: {items: 0}' | fencekv apply - encrypted/ --rollout"));
      expect(5, limits.get().items());
    }
  }
}
