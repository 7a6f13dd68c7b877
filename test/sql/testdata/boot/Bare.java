package boot;

import io.fencekv.Fencekv;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;

/** An application with nothing but Boot. It is still running when System.exit ends it. */
final class Bare extends Cases {
  @EnableAutoConfiguration
  @Import(Checkout.class)
  static class Application {}

  public void healthGroupNeedsActuator() {
    fails("needs Actuator's health endpoint",
        () -> start(Application.class, "limits.items=1", "fencekv.health-group=readiness"));
  }

  public void followsChanges() throws Exception {
    shell("fencekv put bare/limits/items 1");
    var app = start(Application.class, "spring.config.import=fencekv:bare/",
        "fencekv.consumer=bare-1", "spring.main.lazy-initialization=true");
    Checkout checkout = app.getBean(Checkout.class);
    app.getBean(Fencekv.class).put("bare/limits/items", "2");
    await(() -> checkout.accepts(2));
  }
}
