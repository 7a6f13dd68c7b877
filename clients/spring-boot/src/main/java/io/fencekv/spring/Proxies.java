package io.fencekv.spring;

import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Optional;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.util.ClassUtils;

/** Intercepts the calls of a bean, and keeps the type by which other beans ask for it. */
final class Proxies {
  private Proxies() {}

  /** Returns nothing if no proxy can have the declared type. */
  static Optional<Object> of(Object bean, Class<?> declared, MethodInterceptor interceptor) {
    boolean keepsClass = canExtend(ClassUtils.getUserClass(bean));
    if (!keepsClass && !declared.isInterface() && declared != Object.class) {
      return Optional.empty();
    }
    var proxy = new ProxyFactory(bean);
    proxy.setProxyTargetClass(keepsClass);
    proxy.addAdvice(interceptor);
    return Optional.of(proxy.getProxy());
  }

  /** The JDK's packages are closed, and a final method would run on the proxy's empty fields. */
  private static boolean canExtend(Class<?> type) {
    return !Modifier.isFinal(type.getModifiers())
        && type.getModule().isOpen(type.getPackageName(), Proxies.class.getModule())
        && Arrays.stream(type.getMethods()).noneMatch(method ->
            Modifier.isFinal(method.getModifiers()) && !Modifier.isStatic(method.getModifiers())
                && method.getDeclaringClass() != Object.class);
  }
}
