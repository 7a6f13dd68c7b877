package io.fencekv.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Supplier;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.ConfigurationPropertiesBinding;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.AbstractBindHandler;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.handler.IgnoreErrorsBindHandler;
import org.springframework.boot.context.properties.bind.handler.IgnoreTopLevelConverterNotFoundBindHandler;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.context.properties.bind.validation.ValidationBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.boot.convert.ApplicationConversionService;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import org.springframework.util.function.SingletonSupplier;
import org.springframework.validation.FieldError;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;
import org.springframework.validation.beanvalidation.OptionalValidatorFactoryBean;

/** Makes new objects by the rules that Boot has for {@code @ConfigurationProperties} beans. */
final class PropertiesBinder {
  private static final String JASYPT = "encryptablePropertySourceConverter";

  private final ConfigurableApplicationContext context;
  private final Supplier<Validator> constraints = SingletonSupplier.of(this::newValidator);

  PropertiesBinder(ConfigurableApplicationContext context) {
    this.context = context;
  }

  /** Binds as if some property sources had other contents. */
  <T> T bind(Class<T> type, Map<String, Map<String, Object>> changed) {
    var annotation = AnnotationUtils.findAnnotation(type, ConfigurationProperties.class);
    if (annotation == null) {
      throw new IllegalArgumentException(type.getName() + " lacks @ConfigurationProperties");
    }
    try {
      return newBinder(changed)
          .bindOrCreate(annotation.prefix(), Bindable.of(type), newHandler(type, annotation));
    } catch (BindException e) {
      throw new IllegalArgumentException(describe(e), e);
    }
  }

  private Binder newBinder(Map<String, Map<String, Object>> changed) {
    List<PropertySource<?>> sources = new ArrayList<>();
    for (PropertySource<?> source : context.getEnvironment().getPropertySources()) {
      if (changed.containsKey(source.getName())) {
        var next = new MapPropertySource(source.getName(), changed.get(source.getName()));
        sources.add(withDecryption(next));
      } else if (!ConfigurationPropertySources.isAttachedConfigurationPropertySource(source)) {
        sources.add(source);
      }
    }
    ConfigurableListableBeanFactory beans = context.getBeanFactory();
    var converters = new ApplicationConversionService();
    ApplicationConversionService.addBeans(converters, beans, ConfigurationPropertiesBinding.VALUE);
    return new Binder(ConfigurationPropertySources.from(sources),
        new PropertySourcesPlaceholdersResolver(sources), converters,
        beans::copyRegisteredEditorsTo);
  }

  /** Jasypt has wrapped the source that this one replaces, so ENC(...) must work here, too. */
  private PropertySource<?> withDecryption(PropertySource<?> source) {
    if (!context.containsBean(JASYPT)) {
      return source;
    }
    Object converter = context.getBean(JASYPT);
    Method wrap =
        ClassUtils.getMethod(converter.getClass(), "makeEncryptable", PropertySource.class);
    return (PropertySource<?>) ReflectionUtils.invokeMethod(wrap, converter, source);
  }

  private BindHandler newHandler(Class<?> type, ConfigurationProperties annotation) {
    BindHandler handler = new IgnoreTopLevelConverterNotFoundBindHandler();
    if (type.isRecord()) {
      handler = new Unmodifiable(handler);
    }
    if (annotation.ignoreInvalidFields()) {
      handler = new IgnoreErrorsBindHandler(handler);
    }
    if (!annotation.ignoreUnknownFields()) {
      handler = new NoUnboundElementsBindHandler(handler, new UnboundElementsSourceFilter());
    }
    return new ValidationBindHandler(handler, validatorsOf(type).toArray(Validator[]::new));
  }

  private List<Validator> validatorsOf(Class<?> type) {
    List<Validator> validators = new ArrayList<>();
    String bean = EnableConfigurationProperties.VALIDATOR_BEAN_NAME;
    if (context.containsBean(bean)) {
      validators.add(context.getBean(bean, Validator.class));
    }
    if (AnnotationUtils.findAnnotation(type, Validated.class) != null
        && ClassUtils.isPresent("jakarta.validation.Validator", context.getClassLoader())) {
      validators.add(Validator.forInstanceOf(type, constraints.get()::validate));
    }
    if (Validator.class.isAssignableFrom(type)) {
      validators.add(Validator.forInstanceOf(type,
          (value, errors) -> ((Validator) value).validate(value, errors)));
    }
    return validators;
  }

  private Validator newValidator() {
    var validator = new OptionalValidatorFactoryBean();
    validator.setApplicationContext(context);
    validator.afterPropertiesSet();
    return validator;
  }

  /** Names the properties, but not their values, which may be secret. */
  private static String describe(BindException failure) {
    var text = new StringBuilder(failure.getMessage());
    if (failure.getCause() instanceof BindValidationException invalid) {
      invalid.getValidationErrors().forEach(error -> text.append("; ")
          .append(error instanceof FieldError field ? field.getField() : error.getObjectName())
          .append(" violates ").append(error.getCode()));
    }
    return text.toString();
  }

  /** Keeps one reader of a record from changing the collections that all threads share. */
  private static final class Unmodifiable extends AbstractBindHandler {
    Unmodifiable(BindHandler parent) {
      super(parent);
    }

    @Override
    public Object onSuccess(
        ConfigurationPropertyName name, Bindable<?> target, BindContext context, Object result) {
      Class<?> declared = target.getType().toClass();
      if (declared == List.class && result instanceof List<?> items) {
        return Collections.unmodifiableList(items);
      }
      if (declared == Set.class && result instanceof Collection<?> items) { // not converted yet
        return Collections.unmodifiableSet(new LinkedHashSet<>(items));
      }
      return declared == Map.class && result instanceof Map<?, ?> entries
          ? Collections.unmodifiableMap(entries) : result;
    }
  }
}
