package example;

import java.util.concurrent.ExecutionException;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.scheduling.concurrent.ThreadPoolTaskExecutor;
import org.springframework.stereotype.Component;

@Component
class InvoiceJob {
  private static final Logger LOG = LoggerFactory.getLogger(InvoiceJob.class);

  private final Invoices invoices;
  private final Billing billing;
  private final ThreadPoolTaskExecutor printers;

  InvoiceJob(Invoices invoices, Billing billing, ThreadPoolTaskExecutor printers) {
    this.invoices = invoices;
    this.billing = billing;
    this.printers = printers;
  }

  @Scheduled(fixedDelayString = "${billing.pause:1s}", initialDelayString = "${billing.pause:1s}")
  @SchedulerLock(name = "invoices")
  public void bill() throws InterruptedException, ExecutionException {
    long number = invoices.count() + 1;
    printers.submit(() -> print(number)).get();
  }

  /** Runs in another thread, to which the starter passes the job's token. */
  private Invoice print(long number) throws InterruptedException {
    LOG.info("preparing invoice {}", number);
    Thread.sleep(billing.work().toMillis());
    return invoices.save(new Invoice(number, billing.amount()));
  }
}
