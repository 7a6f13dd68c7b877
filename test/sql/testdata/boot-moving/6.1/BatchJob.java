package boot;

import javax.sql.DataSource;
import org.springframework.batch.core.configuration.support.MapJobRegistry;
import org.springframework.batch.core.job.builder.JobBuilder;
import org.springframework.batch.core.job.parameters.JobParameters;
import org.springframework.batch.core.launch.support.TaskExecutorJobOperator;
import org.springframework.batch.core.repository.JobRepository;
import org.springframework.batch.core.repository.support.JdbcJobRepositoryFactoryBean;
import org.springframework.batch.core.step.builder.StepBuilder;
import org.springframework.batch.infrastructure.repeat.RepeatStatus;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** A job of Spring Batch 6, and the guide's recovery. */
final class BatchJob {
  private final TaskExecutorJobOperator operator = new TaskExecutorJobOperator();
  private final JdbcTransactionManager transactions;
  private final JobRepository repository;

  BatchJob(DataSource pool) throws Exception {
    transactions = new JdbcTransactionManager(pool);
    var repositories = new JdbcJobRepositoryFactoryBean();
    repositories.setDataSource(pool);
    repositories.setTransactionManager(transactions);
    repositories.afterPropertiesSet();
    repository = repositories.getObject();
    operator.setJobRepository(repository);
    operator.setJobRegistry(new MapJobRegistry());
    operator.afterPropertiesSet();
  }

  void launch(Cases.Step work) throws Exception {
    var step = new StepBuilder("step", repository).tasklet((contribution, chunk) -> {
      work.run();
      return RepeatStatus.FINISHED;
    }, transactions).build();
    operator.start(new JobBuilder("notes", repository).start(step).build(), new JobParameters());
  }

  void recover() {
    repository.findRunningJobExecutions("notes").forEach(operator::recover);
  }
}
