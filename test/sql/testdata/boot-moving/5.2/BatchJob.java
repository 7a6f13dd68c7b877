package boot;

import java.time.LocalDateTime;
import javax.sql.DataSource;
import org.springframework.batch.core.BatchStatus;
import org.springframework.batch.core.JobExecution;
import org.springframework.batch.core.JobParameters;
import org.springframework.batch.core.StepExecution;
import org.springframework.batch.core.explore.JobExplorer;
import org.springframework.batch.core.explore.support.JobExplorerFactoryBean;
import org.springframework.batch.core.job.builder.JobBuilder;
import org.springframework.batch.core.launch.support.TaskExecutorJobLauncher;
import org.springframework.batch.core.repository.JobRepository;
import org.springframework.batch.core.repository.support.JobRepositoryFactoryBean;
import org.springframework.batch.core.step.builder.StepBuilder;
import org.springframework.batch.repeat.RepeatStatus;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** A job of Spring Batch 5, and the guide's recovery. */
final class BatchJob {
  private final JdbcTransactionManager transactions;
  private final JobRepository repository;
  private final JobExplorer explorer;

  BatchJob(DataSource pool) throws Exception {
    transactions = new JdbcTransactionManager(pool);
    var repositories = new JobRepositoryFactoryBean();
    repositories.setDataSource(pool);
    repositories.setTransactionManager(transactions);
    repositories.afterPropertiesSet();
    repository = repositories.getObject();
    var explorers = new JobExplorerFactoryBean();
    explorers.setDataSource(pool);
    explorers.setTransactionManager(transactions);
    explorers.afterPropertiesSet();
    explorer = explorers.getObject();
  }

  void launch(Cases.Step work) throws Exception {
    var step = new StepBuilder("step", repository).tasklet((contribution, chunk) -> {
      work.run();
      return RepeatStatus.FINISHED;
    }, transactions).build();
    var launcher = new TaskExecutorJobLauncher();
    launcher.setJobRepository(repository);
    launcher.afterPropertiesSet();
    launcher.run(new JobBuilder("notes", repository).start(step).build(), new JobParameters());
  }

  void recover() {
    for (JobExecution execution : explorer.findRunningJobExecutions("notes")) {
      for (StepExecution step : execution.getStepExecutions()) {
        if (step.getStatus().isRunning()) {
          step.setStatus(BatchStatus.FAILED);
          step.setEndTime(LocalDateTime.now());
          repository.update(step);
        }
      }
      execution.setStatus(BatchStatus.FAILED);
      execution.setEndTime(LocalDateTime.now());
      repository.update(execution);
    }
  }
}
