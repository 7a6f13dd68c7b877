package io.fencekv.spring;

import io.fencekv.Fencekv;
import io.fencekv.FencekvBuilder;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.util.StringUtils;

/**
 * The starter's settings. Boot also finds them in the command line's variables, like FENCEKV_ADDR.
 *
 * @param enabled Whether the starter imports, locks and fences at all.
 * @param addr URLs of all nodes.
 * @param authToken Secret of the application's principal.
 * @param authTokenFile File with that secret.
 * @param loginTokenFile File with an issuer's token, for a login.
 * @param cacert PEM file with the CAs to trust.
 * @param cert PEM file with the client certificate.
 * @param key PEM file with that certificate's key.
 * @param sslBundle Name of an SSL bundle, which replaces the three PEM files.
 * @param insecureAllowPlaintext Whether the credential may cross the network without TLS.
 * @param timeout How long a call may take with all its tries.
 * @param cacheDir Folder for the last good configuration.
 * @param strictCache Whether to refuse a cache that was written for none of the nodes in addr.
 * @param consumer What rollouts call this instance. By default, its host and process ID.
 * @param healthGroup Actuator's health group that tells rollouts whether this instance works.
 * @param healthBean Name of a HealthCheck bean that does so. With a group, both must pass.
 * @param healthyWithin How long the health check may fail after the start or a change.
 * @param fencedLocks Locks that protect tables. A name that ends in a slash covers all below it.
 * @param dataSource Names of the pools' beans, whose connections carry the tokens of those locks.
 * @param strictFencing Whether executors pass on leases, and a gap in the fencing stops the start.
 * @param unfenced Beans of pools and executors, and locks of jobs, that write no protected table.
 * @param shedlockPrefix Prefix for the names of ShedLock's locks.
 * @param shedlockTtl How long a fenced job keeps its lock after its instance stops responding.
 * @param shedlockKeepAlive Whether to extend lockAtMostFor while a job runs.
 */
@ConfigurationProperties("fencekv")
record FencekvProperties(
    @DefaultValue("true") Boolean enabled,
    @DefaultValue("http://127.0.0.1:8700") List<String> addr,
    String authToken,
    String authTokenFile,
    String loginTokenFile,
    String cacert,
    String cert,
    String key,
    String sslBundle,
    boolean insecureAllowPlaintext,
    @DefaultValue("10s") Duration timeout,
    String cacheDir,
    @DefaultValue("true") Boolean strictCache,
    @DefaultValue("") String consumer,
    String healthGroup,
    String healthBean,
    @DefaultValue("60s") Duration healthyWithin,
    @DefaultValue List<String> fencedLocks,
    @DefaultValue("dataSource") List<String> dataSource,
    @DefaultValue("true") Boolean strictFencing,
    @DefaultValue List<String> unfenced,
    @DefaultValue("shedlock/") String shedlockPrefix,
    @DefaultValue("15s") Duration shedlockTtl,
    boolean shedlockKeepAlive) {

  static FencekvProperties from(Binder binder) {
    return binder.bindOrCreate("fencekv", FencekvProperties.class);
  }

  /** Refuses misspelled names. Boot's own report would show their values, which may be secret. */
  static FencekvProperties strictlyFrom(Binder binder) {
    try {
      return binder.bindOrCreate("fencekv", Bindable.of(FencekvProperties.class),
          new NoUnboundElementsBindHandler(BindHandler.DEFAULT, new UnboundElementsSourceFilter()));
    } catch (BindException e) {
      if (e.getCause() instanceof UnboundConfigurationPropertiesException unknown) {
        throw new IllegalArgumentException("the starter has no properties named "
            + unknown.getUnboundProperties().stream().map(ConfigurationProperty::getName).toList()
            + "\nCorrect them, or give your own properties another prefix.");
      }
      throw e;
    }
  }

  Fencekv newClient(Optional<BundleContext> tls) {
    FencekvBuilder builder = Fencekv.builder().endpoints(addr.toArray(String[]::new))
        .timeout(timeout).allowPlaintext(insecureAllowPlaintext);
    path(loginTokenFile).ifPresent(builder::loginTokenFile);
    path(authTokenFile).ifPresent(builder::authTokenFile);
    given(authToken).ifPresent(builder::authToken);
    path(cacert).ifPresent(builder::caCertificate);
    path(cert).ifPresent(file -> builder.clientCertificate(file, path(key).orElse(file)));
    tls.ifPresent(builder::sslContexts);
    return builder.build();
  }

  Optional<String> bundleName() {
    return given(sslBundle);
  }

  Optional<String> groupName() {
    return given(healthGroup);
  }

  Optional<String> checkName() {
    return given(healthBean);
  }

  boolean hasHealthCheck() {
    return groupName().isPresent() || checkName().isPresent();
  }

  Optional<Path> cacheFolder() {
    return path(cacheDir);
  }

  boolean isFenced(String lock) {
    return fencedLocks.stream().anyMatch(entry -> covers(entry, lock));
  }

  /** Reports whether the application has said nothing about a lock. */
  boolean isUndeclared(String lock) {
    return !isFenced(lock) && unfenced.stream().noneMatch(entry -> covers(entry, lock));
  }

  static boolean covers(String entry, String lock) {
    return entry.endsWith("/") ? lock.startsWith(entry) : lock.equals(entry);
  }

  /** Leaves out the secret. */
  @Override
  public String toString() {
    return "FencekvProperties" + addr;
  }

  private static Optional<Path> path(String value) {
    return given(value).map(Path::of);
  }

  private static Optional<String> given(String value) {
    return Optional.ofNullable(value).filter(StringUtils::hasText);
  }
}
