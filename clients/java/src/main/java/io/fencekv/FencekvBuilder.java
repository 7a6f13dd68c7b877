package io.fencekv;

import java.nio.file.InvalidPathException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.net.ssl.SSLContext;

/** The settings of a client. A later setting replaces an earlier one, and so does a credential. */
public final class FencekvBuilder {
  private List<String> addresses = List.of("http://127.0.0.1:8700");
  private Function<Platform, Credential> credential;
  private Path ca;
  private Path cert;
  private Path key;
  private Supplier<SSLContext> context; // instead of those three
  private boolean plaintext;
  private long timeoutMillis = 10_000;

  FencekvBuilder() {}

  /** Applies the variables of docs/setup/install.md, such as {@code System.getenv()}. */
  public FencekvBuilder environment(Map<String, String> variables) {
    Function<String, Optional<String>> read =
        name -> Optional.ofNullable(variables.get("FENCEKV_" + name)).filter(v -> !v.isBlank());
    Function<String, Optional<Path>> file = name -> read.apply(name).map(v -> parsePath(name, v));
    read.apply("ADDR").ifPresent(this::endpoints);
    file.apply("LOGIN_TOKEN_FILE").ifPresent(this::loginTokenFile);
    read.apply("AUTH_TOKEN").ifPresent(this::authToken);
    ca = file.apply("CACERT").orElse(ca);
    cert = file.apply("CERT").orElse(cert);
    key = file.apply("KEY").orElse(key);
    plaintext = read.apply("INSECURE_ALLOW_PLAINTEXT").map("true"::equals).orElse(plaintext);
    return this;
  }

  /** Sets the URLs of all nodes. A string may have several, separated by commas. */
  public FencekvBuilder endpoints(String... urls) {
    addresses = Stream.of(urls).flatMap(list -> Stream.of(list.split(",")))
        .map(String::strip).filter(url -> !url.isEmpty()).toList();
    return this;
  }

  /** Sets your secret. */
  public FencekvBuilder authToken(String secret) {
    credential = platform -> Credential.of(() -> secret);
    return this;
  }

  /** Sets a file with your secret. It is read again when the secret is refused. */
  public FencekvBuilder authTokenFile(Path file) {
    credential = platform -> Credential.of(() -> Text.read("authTokenFile", file));
    return this;
  }

  /** Logs in with an issuer's token. Other threads call the supplier, which must not hang. */
  public FencekvBuilder loginToken(Supplier<String> tokens) {
    Objects.requireNonNull(tokens, "tokens");
    credential = platform -> new Login(platform, tokens);
    return this;
  }

  /** Logs in with the token in a file, which is read again for each login. */
  public FencekvBuilder loginTokenFile(Path file) {
    Objects.requireNonNull(file, "file");
    return loginToken(() -> Text.read("FENCEKV_LOGIN_TOKEN_FILE or loginTokenFile", file));
  }

  /** Sets a PEM file with the CAs to trust instead of the JVM's. It may be replaced later. */
  public FencekvBuilder caCertificate(Path file) {
    ca = Objects.requireNonNull(file, "file");
    return this;
  }

  /** Sets the PEM files of your certificate and its key. They may be replaced later. */
  public FencekvBuilder clientCertificate(Path certFile, Path keyFile) {
    cert = Objects.requireNonNull(certFile, "certFile");
    key = Objects.requireNonNull(keyFile, "keyFile");
    return this;
  }

  /**
   * Uses your own trust and keys for TLS, for example from a key store. They replace the files that
   * were set before, and no file may be set afterwards. The client still checks each node's name.
   */
  public FencekvBuilder sslContext(SSLContext tls) {
    try {
      Objects.requireNonNull(tls, "tls").getSocketFactory();
    } catch (IllegalStateException e) {
      throw new IllegalArgumentException("the SSLContext is not initialized. Call its init", e);
    }
    return sslContexts(() -> tls);
  }

  /** Is like {@link #sslContext}, but asks for each new connection, so keys can be replaced. */
  public FencekvBuilder sslContexts(Supplier<SSLContext> current) {
    context = Objects.requireNonNull(current, "current");
    ca = null;
    cert = null;
    key = null;
    return this;
  }

  /** Sends the credential without TLS to other machines, too, for example in a service mesh. */
  public FencekvBuilder allowPlaintext(boolean allow) {
    plaintext = allow;
    return this;
  }

  /**
   * Sets how long a call may take with all its tries. The default is 10 seconds. Waits for a lock
   * and pauses of the JVM don't count.
   */
  public FencekvBuilder timeout(Duration timeout) {
    timeoutMillis = LockOptions.millis("the timeout", timeout, 1);
    return this;
  }

  /**
   * Returns a client. This makes no connection.
   *
   * @throws IllegalArgumentException if a setting or a file can't be used
   */
  public Fencekv build() {
    return build(new SystemPlatform());
  }

  Fencekv build(Platform platform) {
    if (key != null && cert == null) {
      throw new IllegalArgumentException("there is a key, but no certificate. Set FENCEKV_CERT");
    }
    if (context != null && (ca != null || cert != null)) {
      throw new IllegalArgumentException("there are both an SSLContext and files for TLS. "
          + "Call sslContext after environment, and set no files");
    }
    List<Endpoint> listed = parseEndpoints();
    boolean encrypts = listed.stream().anyMatch(Endpoint::hasTls);
    var pool = new Pool(platform, listed, encrypts ? tls(platform) : null);
    var nodes = new Nodes(platform, pool, new Routes(platform, listed, pool),
        credential == null ? Credential.of(() -> "") : credential.apply(platform));
    return new Fencekv(new Caller(nodes, timeoutMillis));
  }

  private Supplier<SSLContext> tls(Platform platform) {
    return context != null ? context
        : new Certificates(platform, ca, cert, key == null ? cert : key);
  }

  private static Path parsePath(String variable, String value) {
    try {
      return Path.of(value);
    } catch (InvalidPathException e) { // it quotes the value, which may be a secret
      throw new IllegalArgumentException("FENCEKV_" + variable + " is no path: " + e.getReason());
    }
  }

  private List<Endpoint> parseEndpoints() {
    if (addresses.isEmpty()) {
      throw new IllegalArgumentException("there are no endpoints. List the URLs of the nodes");
    }
    String scheme = ca == null && cert == null && context == null ? "http" : "https";
    var listed = addresses.stream().map(url -> Endpoint.parse(url, scheme)).distinct().toList();
    for (Endpoint endpoint : listed) {
      if (credential != null && !plaintext && !endpoint.isPrivate()) {
        throw new IllegalArgumentException("your credential would cross the network unencrypted to "
            + endpoint.url() + ". Use https://, or allowPlaintext if a service mesh encrypts it");
      }
    }
    return listed;
  }
}
