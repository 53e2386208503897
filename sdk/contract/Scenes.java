import io.quorate.client.BusyException;
import io.quorate.client.HeldLock;
import io.quorate.client.LostException;
import io.quorate.client.QuorateClient;
import io.quorate.client.QuorateException;
import io.quorate.client.QuorateLockProvider;
import io.quorate.client.UnavailableException;
import io.quorate.client.UncertainException;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.DefaultLockingTaskExecutor;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockExtender;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.LockingTaskExecutor;
import net.javacrumbs.shedlock.core.SimpleLock;

/** The programs of test_java.py: SCENE NAME [ARGUMENT…]. */
final class Scenes {
  private static final QuorateClient CLIENT = new QuorateClient();

  private Scenes() {}

  public static void main(String[] arguments) throws Throwable {
    String name = arguments[1];
    switch (arguments[0]) {
      case "job" -> job(name, arguments[2], arguments[3], arguments[4]);
      case "periods" -> periods(name, List.of(arguments).subList(2, arguments.length));
      case "causes" -> causes(name);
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
    LockingTaskExecutor executor =
        new DefaultLockingTaskExecutor(new QuorateLockProvider(CLIENT, "shop"));
    boolean hasRun = executor.executeWithLock(() -> work(kind), times).wasExecuted();
    Driver.say("result", hasRun ? "ran" : "skipped", Thread.interrupted());
    // A service lives on after its job.
    new CountDownLatch(1).await();
  }

  /**
   * Starts a job in each of these services while those before still run theirs, and says which have
   * run. A service is SCOPE:JOB, or only JOB for the provider without a scope.
   */
  private static void periods(String count, List<String> services) {
    for (int period = 0; period < Integer.parseInt(count); period++) {
      List<Optional<SimpleLock>> locks = services.stream().map(Scenes::startJob).toList();
      Driver.say("result", locks.stream().map(Optional::isPresent).toList());
      locks.forEach(lock -> lock.ifPresent(SimpleLock::unlock));
    }
  }

  private static Optional<SimpleLock> startJob(String service) {
    String[] words = service.split(":");
    LockProvider provider =
        words.length == 1
            ? QuorateLockProvider.withoutScope(CLIENT)
            : new QuorateLockProvider(CLIENT, words[0]);
    String job = words[words.length - 1];
    return provider.lock(
        new LockConfiguration(Instant.now(), job, Duration.ofMinutes(5), Duration.ZERO));
  }

  /** Shows the exceptions that a test may create, and those of a sidecar that goes away. */
  private static void causes(String name) throws InterruptedException {
    IOException cause = new IOException();
    List.of(
            new QuorateException("bounds", "text", cause),
            new BusyException("text", cause),
            new LostException("text", cause),
            new UnavailableException("text", cause),
            new UncertainException("text", cause),
            new BusyException("text"))
        .forEach(e -> Driver.say("made", e.kind(), e.getMessage(), e.getCause() == cause));
    try (HeldLock lock = CLIENT.lock(name).ttl(Duration.ofSeconds(5)).acquire()) {
      Driver.say("began");
      while (sleeps()) {
        Driver.say("work");
      }
    } catch (LostException e) {
      Driver.say("result", e.kind(), e.getCause().getCause() instanceof IOException);
    }
    try {
      CLIENT.lock(name).tryAcquire();
    } catch (UnavailableException e) {
      Driver.say("result", e.kind(), e.getCause() instanceof IOException);
    }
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
