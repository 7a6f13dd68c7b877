import io.fencekv.LeaseAwareDataSource;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** A Spring application. Only the bean of its data source knows about locks. */
public class Shop {
  /** Runs work in Spring's transactions. */
  public interface Service {
    @Transactional
    void required(Runnable work);

    @Transactional(propagation = Propagation.REQUIRES_NEW)
    void requiresNew(Runnable work);

    @Transactional(propagation = Propagation.NESTED)
    void nested(Runnable work);

    @Transactional(readOnly = true)
    String readOnly(Supplier<String> work);
  }

  @Bean
  DataSource dataSource() {
    return LeaseAwareDataSource.of(Worker.pool(4));
  }

  @Bean
  JdbcTemplate jdbc(DataSource dataSource) {
    return new JdbcTemplate(dataSource);
  }

  @Bean
  PlatformTransactionManager transactionManager(DataSource dataSource) {
    var manager = new DataSourceTransactionManager(dataSource);
    manager.setEnforceReadOnly(!OnMariadb.MYSQL); // Connector/J does that, and refuses Spring's way
    return manager;
  }

  /** Makes the proxy by hand, because Debian's Spring can't load a Configuration on Java 25. */
  @Bean
  Service service(PlatformTransactionManager manager) {
    var proxy = new ProxyFactory(new Service() {
      @Override
      public void required(Runnable work) {
        work.run();
      }

      @Override
      public void requiresNew(Runnable work) {
        work.run();
      }

      @Override
      public void nested(Runnable work) {
        work.run();
      }

      @Override
      public String readOnly(Supplier<String> work) {
        return work.get();
      }
    });
    var annotations = new AnnotationTransactionAttributeSource();
    proxy.addAdvice(new TransactionInterceptor(manager, annotations));
    return (Service) proxy.getProxy();
  }
}
