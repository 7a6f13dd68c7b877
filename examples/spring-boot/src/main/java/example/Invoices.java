package example;

import java.util.Optional;
import org.springframework.data.jpa.repository.JpaRepository;

interface Invoices extends JpaRepository<Invoice, String> {
  Optional<Invoice> findByNumber(long number);
}
