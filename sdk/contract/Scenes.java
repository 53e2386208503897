import io.quorate.client.HeldLock;
import io.quorate.client.LostException;
import io.quorate.client.QuorateClient;
import io.quorate.client.QuorateLockProvider;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;

/** The programs of test_java.py: SCENE NAME [ARGUMENT…]. */
final class Scenes {
  private static final QuorateClient CLIENT = new QuorateClient();

  private Scenes() {}

  public static void main(String[] arguments) throws Throwable {
    String name = arguments[1];
    switch (arguments[0]) {
      case "job" -> job(name, arguments[2], arguments[3], arguments[4]);
      case "nested-loss" -> nestedLoss(name);
      case "detached" -> detached(name);
      default -> throw new IllegalArgumentException("no such scene");
    }
  }

  /** Runs a job under ShedLock, as {@code @SchedulerLock} does. */
  private static void job(String name, String atMost, String atLeast, String kind)
      throws Throwable {
    LockConfiguration times =
        new LockConfiguration(Instant.now(), name, Duration.parse(atMost), Duration.parse(atLeast));
    LockingTaskExecutor executor = new DefaultLockingTaskExecutor(new QuorateLockProvider(CLIENT));
    boolean hasRun = executor.executeWithLock(() -> work(kind), times).wasExecuted();
    Driver.say("result", hasRun ? "ran" : "skipped", Thread.interrupted());
    // A service lives on after its job.
    new CountDownLatch(1).await();
  }

  private static Void work(String kind) {
    if (kind.startsWith("extended")) {
      Duration atLeast = kind.equals("extended-short") ? Duration.ofHours(1) : Duration.ZERO;
      LockExtender.extendActiveLock(Duration.ofHours(1), atLeast);
    }
    Driver.say("began");
    while (!kind.endsWith("short") && sleeps()) {
      Driver.say("work");
    }
    return null;
  }

  private static boolean sleeps() {
    try {
      Thread.sleep(200);
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return false;
    }
  }

  /** Loses the inner lock, and then an inner lock together with the outer one. */
  private static void nestedLoss(String name) throws InterruptedException {
    try (HeldLock outer = CLIENT.lock(name).acquire()) {
      for (boolean awaitsOuter : new boolean[] {false, true}) {
        try (HeldLock inner = CLIENT.lock(name + "-inner").acquire()) {
          Driver.say("began");
          while (inner.isHeld() || awaitsOuter && outer.isHeld()) {
            Thread.yield();
          }
        } catch (LostException e) {
          Driver.say("result", "inner", Thread.currentThread().isInterrupted());
        }
      }
    } catch (LostException e) {
      Driver.say("result", "outer", Thread.currentThread().isInterrupted());
    }
  }

  /** Waits for a lock that it has handed to another thread, and then loses it. */
  private static void detached(String name) throws InterruptedException {
    HeldLock first = CLIENT.lock(name).detached().acquire();
    new Thread(first::close).start();
    HeldLock second = CLIENT.lock(name).detached().acquire();
    CountDownLatch lost = new CountDownLatch(1);
    second.onLost(lost::countDown);
    Driver.say("began");
    Driver.say("result", lost.await(1, TimeUnit.MINUTES), second.isHeld());
  }
}
