package example;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import java.util.UUID;

/** Only the lock keeps two invoices from getting the same number. */
@Entity
@Table(name = "invoices")
class Invoice {
  @Id
  private String id = UUID.randomUUID().toString();
  private long number;
  private int amount;
  private boolean paid;
  private long pid = ProcessHandle.current().pid();

  protected Invoice() {}

  Invoice(long number, int amount) {
    this.number = number;
    this.amount = amount;
  }

  boolean isPaid() {
    return paid;
  }

  void pay() {
    paid = true;
  }
}
