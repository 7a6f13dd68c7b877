package boot;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;

/** A web service with Boot's pool. The class Checks is the guide's example. */
@EnableAutoConfiguration
@Import(Checks.class)
@RestController
class Service {
  private final JdbcTemplate jdbc;

  Service(JdbcTemplate jdbc) {
    this.jdbc = jdbc;
  }

  public static void main(String[] args) {
    if (System.getenv("CHECKED").isEmpty()) {
      System.setProperty("fencekv.health-bean", "");
    }
    SpringApplication.run(Service.class, args);
  }

  @GetMapping("/")
  String select(@RequestParam("n") String n) {
    return jdbc.queryForObject("SELECT ?", String.class, n);
  }
}
