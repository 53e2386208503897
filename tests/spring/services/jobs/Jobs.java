package shop;

import io.quorate.client.QuorateClient;
import io.quorate.client.QuorateLockProvider;
import java.time.Instant;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;
import org.springframework.stereotype.Component;

@Configuration
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "25s")
class Jobs {
  @Bean
  QuorateClient quorate() {
    return new QuorateClient();
  }

  @Bean
  LockProvider lockProvider(
      QuorateClient quorate, @Value("${spring.application.name}") String app) {
    return new QuorateLockProvider(quorate, app);
  }

  /** Works for long enough that the test can kill it meanwhile. */
  @Component
  public static class Job {
    /** Prints the number of its period. */
    @Scheduled(cron = "*/30 * * * * *")
    @SchedulerLock(name = "report", lockAtLeastFor = "15s")
    public void report() throws InterruptedException {
      System.out.println("period " + Instant.now().getEpochSecond() / 30);
      Thread.sleep(8000);
    }
  }
}
