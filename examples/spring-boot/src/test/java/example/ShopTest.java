package example;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.Optional;
import net.javacrumbs.shedlock.core.LockProvider;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.web.server.ResponseStatusException;

/** Needs no cluster. The database is H2, and the settings replace those of the store. */
@SpringBootTest({
    "fencekv.enabled=false", "billing.amount=12", "billing.work=0s", "billing.pause=1h"})
class ShopTest {
  @Autowired
  private InvoiceJob job;
  @Autowired
  private Payments payments;
  @Autowired
  private Invoices invoices;

  /** With the starter switched off, jobs run only if a test grants their locks. */
  @TestConfiguration
  static class Locks {
    @Bean
    LockProvider lockProvider() {
      return job -> Optional.of(() -> { });
    }
  }

  @Test
  void requestPaysTheJobsInvoice() throws Exception {
    job.bill();
    job.bill();
    payments.pay(2);
    assertFalse(invoices.findByNumber(1).orElseThrow().isPaid());
    assertTrue(invoices.findByNumber(2).orElseThrow().isPaid());
  }

  @Test
  void unknownInvoiceIsNotFound() {
    assertThrows(ResponseStatusException.class, () -> payments.pay(99));
  }
}
