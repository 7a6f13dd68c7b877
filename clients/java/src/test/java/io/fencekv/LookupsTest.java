package io.fencekv;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.api.Test;

/** If these fail, trouble with DNS stops a program, or sends its data to a stranger. */
class LookupsTest {
  private static final Endpoint TLS = Endpoint.parse("https://kv.test", "");
  private static final Endpoint PLAIN = Endpoint.parse("http://kv.test", "");
  // The texts of glibc in German.
  private static final String FAILURE = "kv.test: Temporärer Fehler bei der Namensauflösung";
  private static final String NO_SUCH_NAME = ": Der Name oder der Dienst ist nicht bekannt";
  private static final String CACHED_FAILURE = "kv.test";

  private final AtomicInteger queries = new AtomicInteger();
  private volatile CompletableFuture<String> answer; // an address, or the text of a failure
  private final PlayedNetwork network = new PlayedNetwork() {
    @Override
    public List<InetAddress> lookUp(String host) throws UnknownHostException {
      if (host.indexOf('.') > 63) { // DNS has no such labels
        throw new UnknownHostException(host + NO_SUCH_NAME);
      }
      queries.incrementAndGet();
      String text = answer.join();
      if (text.startsWith(host)) {
        throw new UnknownHostException(text);
      }
      return super.lookUp(text);
    }
  };
  private final Lookups lookups = new Lookups(network, List.of(PLAIN, TLS));

  @Test
  void slowLookupServesTheNextAttempts() throws IOException {
    beginSlowLookup();
    assertThrows(IOException.class, () -> lookups.resolve(PLAIN, network.running()));
    endSlowLookup("127.0.0.1");
    assertEquals("127.0.0.1", resolve(PLAIN, "127.0.0.2"));
    assertEquals(1, queries.get());
    network.pass(10_000);
    assertEquals("127.0.0.2", resolve(PLAIN, "127.0.0.2"));
  }

  @Test
  void onlyTlsOutlastsAFailure() throws IOException {
    resolve(TLS, "127.0.0.1");
    assertEquals("127.0.0.1", resolve(TLS, FAILURE));
    assertEquals("127.0.0.1", resolve(TLS, CACHED_FAILURE));
    assertThrows(IOException.class, () -> resolve(PLAIN, FAILURE));
  }

  @Test
  void lateAnswerReplacesTheLastGoodAddress() throws IOException {
    resolve(TLS, "127.0.0.1");
    beginSlowLookup();
    assertEquals("127.0.0.1", lookups.resolve(TLS, Long.MAX_VALUE).getHostAddress());
    endSlowLookup("127.0.0.2");
    network.pass(60_000);
    assertEquals("127.0.0.2", resolve(TLS, FAILURE));
  }

  @Test
  void deletedNameLosesItsAddresses() throws IOException {
    resolve(TLS, "127.0.0.1");
    for (String text : List.of("kv.test" + NO_SUCH_NAME, CACHED_FAILURE, FAILURE)) {
      assertThrows(IOException.class, () -> resolve(TLS, text), text);
    }
  }

  @Test
  void englishTextMeansNothingSpecial() throws IOException {
    resolve(TLS, "127.0.0.1");
    assertEquals("127.0.0.1", resolve(TLS, "kv.test: No address associated with hostname"));
  }

  private String resolve(Endpoint endpoint, String text) throws IOException {
    answer = CompletableFuture.completedFuture(text);
    return lookups.resolve(endpoint, Long.MAX_VALUE).getHostAddress();
  }

  private void beginSlowLookup() {
    int before = queries.get();
    answer = new CompletableFuture<>();
    assertThrows(IOException.class, () -> lookups.resolve(PLAIN, network.running()));
    Remote.await(() -> queries.get() > before);
    network.pass(200);
  }

  private void endSlowLookup(String address) {
    network.pass(4800);
    answer.complete(address);
    network.awaitThreads(0);
  }
}
