package io.fencekv.spring;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.springframework.aop.SpringProxy;
import org.springframework.aop.framework.AopProxyUtils;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;

/** Looks at the application's beans. It creates lazy ones only if it is eager. */
record Beans(ConfigurableListableBeanFactory factory, boolean eager) {
  /** Leaves out the targets of scoped proxies, because each proxy counts for its target. */
  List<String> namesOf(Class<?> type) {
    return Stream.of(factory.getBeanNamesForType(type, true, false))
        .filter(name -> !ScopedProxyUtils.isScopedTarget(name)).toList();
  }

  <T> Map<String, T> of(Class<T> type) {
    Map<String, T> found = new LinkedHashMap<>();
    for (String name : namesOf(type)) {
      boolean available = factory.containsSingleton(name) || eager && factory.isSingleton(name);
      if (available && type.isInstance(factory.getBean(name))) { // a @Bean method may return null
        found.put(name, factory.getBean(name, type));
      }
    }
    return found;
  }

  boolean isAmong(List<String> names, Object bean) {
    return names.stream()
        .anyMatch(name -> factory.containsSingleton(name) && factory.getBean(name) == bean);
  }

  /** Returns a bean's class, also behind a proxy, or null if that is unknown. */
  Class<?> targetType(String name) {
    return factory.getSingleton(name) instanceof SpringProxy proxy
        ? AopProxyUtils.ultimateTargetClass(proxy) : factory.getType(name, false);
  }

  /** Returns the type in the bean's definition, or Object if that doesn't say. */
  Class<?> declaredType(String name) {
    if (!factory.containsBeanDefinition(name)) {
      return Object.class;
    }
    Class<?> type = factory.getMergedBeanDefinition(name).getResolvableType().toClass();
    return FactoryBean.class.isAssignableFrom(type) ? Object.class : type;
  }
}
