package example;

import org.springframework.http.HttpStatus;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.server.ResponseStatusException;

/** Requests take no lock, so the table of invoices must be shared with the pool's role. */
@RestController
class Payments {
  private final Invoices invoices;

  Payments(Invoices invoices) {
    this.invoices = invoices;
  }

  @PostMapping("/invoices/{number}/payment")
  @Transactional
  public void pay(@PathVariable("number") long number) {
    invoices.findByNumber(number)
        .orElseThrow(() -> new ResponseStatusException(HttpStatus.NOT_FOUND)).pay();
  }
}
