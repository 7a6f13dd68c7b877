package io.fencekv.spring;

import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.core.type.AnnotatedTypeMetadata;

/** Reads fencekv.enabled alone, so that the other settings may be wrong while it is false. */
final class Switch {
  private Switch() {}

  static boolean isOn(Binder binder) {
    return binder.bind("fencekv.enabled", Boolean.class).orElse(true);
  }

  /** Boot's own condition would take an empty variable, or "yes", for false. */
  static final class On implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      return isOn(Binder.get(context.getEnvironment()));
    }
  }

  static final class Off implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      return !isOn(Binder.get(context.getEnvironment()));
    }
  }
}
