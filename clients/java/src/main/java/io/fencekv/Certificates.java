package io.fencekv;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** The PEM files for TLS, which may be replaced while the program runs. Each may be null. */
final class Certificates implements Supplier<SSLContext> {
  private static final long REREAD_AFTER = 1000;
  private static final Pattern BLOCK =
      Pattern.compile("-----BEGIN ([A-Z ]+)-----([A-Za-z0-9+/=\\s]+)-----END");
  private static final int DER_SEQUENCE = 0x30;
  private static final int DER_OCTETS = 4;
  private static final byte[] DER_ZERO = {2, 1, 0};

  private final Platform platform;
  private final Path ca;
  private final Path cert;
  private final Path key;
  private final Trouble trouble = new Trouble("the previous files for TLS stay in use");

  private final ReentrantLock loading = new ReentrantLock(); // guards changes of the rest
  private long readAt;
  private List<String> contents;
  private volatile SSLContext context;

  Certificates(Platform platform, Path ca, Path cert, Path key) {
    this.platform = platform;
    this.ca = ca;
    this.cert = cert;
    this.key = key;
    load();
  }

  @Override
  public SSLContext get() {
    if (loading.tryLock()) { // no renewal waits while another thread reads the files
      try {
        if (platform.monotonic() - readAt >= REREAD_AFTER) {
          load();
          trouble.clear();
        }
      } catch (IllegalArgumentException e) { // somebody may be replacing the files right now
        trouble.report(new UnavailableException(e.getMessage(), e));
      } finally {
        loading.unlock();
      }
    }
    return context;
  }

  private void load() {
    readAt = platform.monotonic();
    var texts = List.of(read("FENCEKV_CACERT or caCertificate", ca),
        read("FENCEKV_CERT or certFile", cert), read("FENCEKV_KEY or keyFile", key));
    if (texts.equals(contents)) {
      return;
    }
    contents = texts;
    try {
      SSLContext loaded = SSLContext.getInstance("TLS");
      loaded.init(cert == null ? null : keyManagers(texts.get(1), texts.get(2)),
          ca == null ? null : trustManagers(texts.get(0)), null);
      context = loaded;
    } catch (GeneralSecurityException | IOException e) {
      throw new IllegalArgumentException("the files for TLS can't be used: " + Text.reason(e), e);
    }
  }

  private static String read(String setting, Path file) {
    return file == null ? "" : Text.read(setting, file);
  }

  private TrustManager[] trustManagers(String pem) throws GeneralSecurityException, IOException {
    KeyStore store = emptyStore();
    for (Certificate each : parseCertificates(ca, pem)) {
      store.setCertificateEntry("ca" + store.size(), each);
    }
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  private KeyManager[] keyManagers(String certPem, String keyPem)
      throws GeneralSecurityException, IOException {
    Certificate[] chain = parseCertificates(cert, certPem);
    PublicKey publicKey = chain[0].getPublicKey();
    byte[] pkcs8 = blocks(keyPem, "PRIVATE KEY").findFirst()
        .or(() -> blocks(keyPem, "(RSA|EC) PRIVATE KEY").findFirst().map(k -> wrap(k, publicKey)))
        .orElseThrow(() -> new IOException(key + " has no unencrypted private key in PEM"));
    PrivateKey privateKey = KeyFactory.getInstance(publicKey.getAlgorithm())
        .generatePrivate(new PKCS8EncodedKeySpec(pkcs8));
    if (!isPair(privateKey, publicKey)) {
      throw new IOException(key + " is not the key of " + cert);
    }
    KeyStore store = emptyStore();
    store.setKeyEntry("client", privateKey, new char[0], chain);
    var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, new char[0]);
    return factory.getKeyManagers();
  }

  private static boolean isPair(PrivateKey privateKey, PublicKey publicKey)
      throws GeneralSecurityException {
    String type = publicKey.getAlgorithm();
    Signature signature = Signature.getInstance(
        Map.of("EC", "SHA256withECDSA", "RSA", "SHA256withRSA").getOrDefault(type, type));
    signature.initSign(privateKey);
    signature.update(DER_ZERO);
    byte[] signed = signature.sign();
    signature.initVerify(publicKey);
    signature.update(DER_ZERO);
    return signature.verify(signed);
  }

  private static Certificate[] parseCertificates(Path file, String pem)
      throws CertificateException {
    var found = new ArrayList<Certificate>();
    var factory = CertificateFactory.getInstance("X.509");
    for (byte[] der : blocks(pem, "CERTIFICATE").toList()) {
      found.add(factory.generateCertificate(new ByteArrayInputStream(der)));
    }
    if (found.isEmpty()) {
      throw new CertificateException(file + " has no certificate in PEM");
    }
    return found.toArray(new Certificate[0]);
  }

  private static Stream<byte[]> blocks(String pem, String label) {
    return BLOCK.matcher(pem).results()
        .filter(block -> block.group(1).matches(label))
        .map(block -> Base64.getMimeDecoder().decode(block.group(2)));
  }

  /** Converts PKCS #1 or SEC 1 to PKCS #8. That adds the algorithm, which begins a public key. */
  private static byte[] wrap(byte[] bareKey, PublicKey publicKey) {
    byte[] info = publicKey.getEncoded();
    int start = 2 + (info[1] < 0 ? info[1] & 0x7f : 0);
    byte[] algorithm = Arrays.copyOfRange(info, start, start + 2 + info[start + 1]);
    return der(DER_SEQUENCE, DER_ZERO, algorithm, der(DER_OCTETS, bareKey));
  }

  private static byte[] der(int tag, byte[]... parts) {
    int length = Stream.of(parts).mapToInt(part -> part.length).sum();
    var out = new ByteArrayOutputStream();
    out.write(tag);
    if (length > 0xff) {
      out.write(0x82);
      out.write(length >> 8);
    } else if (length > 0x7f) {
      out.write(0x81);
    }
    out.write(length);
    Stream.of(parts).forEach(out::writeBytes);
    return out.toByteArray();
  }

  private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    return store;
  }
}
