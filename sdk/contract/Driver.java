import io.quorate.client.Config;
import io.quorate.client.DistributedCounter;
import io.quorate.client.DistributedLock;
import io.quorate.client.DistributedQueue;
import io.quorate.client.Held;
import io.quorate.client.HeldLock;
import io.quorate.client.Message;
import io.quorate.client.QuorateClient;
import io.quorate.client.QuorateException;
import io.quorate.client.RetryException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Collectors;

/** Does the tasks of the contract test with the client for Java: TASK NAME [VALUE]. */
final class Driver {
  private static final int WORKERS = 3;
  private static final int ROUNDS = 2;
  private static final QuorateClient CLIENT = new QuorateClient();
  private static final CountDownLatch STOP = new CountDownLatch(1);

  private Driver() {}

  public static void main(String[] arguments) {
    Runtime.getRuntime().addShutdownHook(new Thread(Driver::shutDown));
    try {
      perform(arguments[0], arguments[1], arguments.length > 2 ? arguments[2] : "");
    } catch (Exception e) {
      // A block that a loss has interrupted ends with the loss as a suppressed exception.
      Throwable cause = e.getSuppressed().length > 0 ? e.getSuppressed()[0] : e;
      if (cause instanceof QuorateException problem) {
        say("error", problem.kind());
      }
      System.err.println(cause);
    }
    System.exit(0);
  }

  private static void shutDown() {
    CLIENT.close();
    STOP.countDown();
    // After SIGTERM the exit code would be 143, and the test expects 0 of every driver.
    Runtime.getRuntime().halt(0);
  }

  static void say(Object... words) {
    String line = Arrays.stream(words).map(String::valueOf).collect(Collectors.joining(" "));
    System.out.print(line + "\n");
  }

  private static void perform(String task, String name, String value) throws Exception {
    DistributedCounter counter = CLIENT.counter(name);
    DistributedQueue queue = CLIENT.queue(name);
    DistributedQueue named = value.isEmpty() ? queue : queue.once(value);
    switch (task) {
      case "lead" -> CLIENT.lock(name).lead(Driver::toil);
      case "hold" -> {
        try (HeldLock lock = lock(name, value).acquire(Duration.ZERO)) {
          toil(lock);
        }
      }
      case "once" -> {
        CLIENT.lock(name).minHold(Duration.ofHours(1)).acquire(Duration.ZERO).close();
        say("result", "ran");
      }
      case "serve" -> serve(name, Path.of(value));
      case "nest" -> nest(name, List.of(value.split(",")));
      case "contend" -> contend(name);
      case "add" -> say("result", (value.isEmpty() ? counter : counter.once(value)).add(1));
      case "send" -> say("result", named.send(new byte[] {-1, 0}).id());
      case "submit" -> say("result", named.send("once").duplicate());
      case "schedule" -> say("result", queue.after(Duration.ofHours(1)).send("scheduled").id());
      case "outlast" -> {
        try (HeldLock lock = lock(name, "shared").detached().acquire()) {
          toil(lock);
        }
      }
      case "consume" -> {
        switch (value) {
          case "slow" -> queue.work(Driver::toil);
          case "quiet" -> queue.work(Driver::returnWhenInterrupted);
          default -> queue.work(Driver::handle);
        }
      }
      case "limited" -> queue.work(Duration.ofSeconds(1), Driver::toil);
      case "watch", "follow" -> {
        CLIENT.watch(name, task.equals("watch") ? Driver::show : Driver::take);
        STOP.await();
      }
      default -> throw new IllegalArgumentException("no such task");
    }
  }

  private static DistributedLock lock(String name, String mode) {
    DistributedLock lock = CLIENT.lock(name);
    return switch (mode) {
      case "shared" -> lock.shared();
      case "permits" -> lock.permits(2);
      case "world" -> lock.clusterQuorum("world");
      default -> lock;
    };
  }

  private static void toil(Held held) throws InterruptedException {
    say("began", held.token());
    try {
      while (true) {
        Thread.sleep(200);
        say("work");
      }
    } finally {
      say("stopped");
    }
  }

  private static void returnWhenInterrupted(Held held) {
    try {
      toil(held);
    } catch (InterruptedException e) {
      say("interrupted");
    }
  }

  /** Runs a job until the file exists, and lives on afterwards. */
  private static void serve(String name, Path file) throws InterruptedException {
    try (HeldLock lock = CLIENT.lock(name).ttl(Duration.ofHours(1)).acquire()) {
      say("began");
      while (!Files.exists(file)) {
        Thread.sleep(50);
      }
    }
    say("result", "closed");
    STOP.await();
  }

  /** Takes the lock in each mode, within the block of the mode before. */
  private static void nest(String name, List<String> modes) throws InterruptedException {
    if (modes.isEmpty()) {
      say("result", "nested");
    } else if (modes.get(0).equals("writer")) {
      say("began");
      while (CLIENT.counter(name).get() == 0) {
        Thread.sleep(200);
      }
      nest(name, modes.subList(1, modes.size()));
    } else {
      try (HeldLock lock = lock(name, modes.get(0)).ttl(Duration.ofSeconds(10)).acquire()) {
        nest(name, modes.subList(1, modes.size()));
      }
    }
  }

  private static void contend(String name) throws Exception {
    DistributedCounter counter = CLIENT.counter(name);
    Callable<Void> increment =
        () -> {
          try (HeldLock lock = CLIENT.lock(name).acquire()) {
            long value = counter.get();
            if (counter.compareAndSet(value, value + 1)) {
              say("set", value, lock.token());
            }
          }
          return null;
        };
    List<Callable<Void>> tasks = new ArrayList<>();
    while (tasks.size() < WORKERS * ROUNDS) {
      tasks.add(increment);
    }
    for (Future<Void> result : Executors.newFixedThreadPool(WORKERS).invokeAll(tasks)) {
      result.get();
    }
  }

  private static void handle(Message message) throws IOException {
    say("message", message.attempts(), hex(message.payload()));
    switch (message.text()) {
      case "flaky" -> {
        if (message.attempts() == 1) {
          throw new IOException("the database is down");
        }
      }
      case "poison" -> throw new AssertionError("a bug");
      case "early" -> throw new RetryException(Duration.ofHours(2));
      case "unfinished" -> Thread.currentThread().interrupt();
      default -> {}
    }
  }

  private static void show(Config config) {
    say("config", hex(config.bytes("a.yaml")), hex(config.bytes("b/c.yaml")));
  }

  private static void take(Config config) {
    if (config.text("a.yaml").contains("bad")) {
      throw new IllegalArgumentException(config.text("a.yaml"));
    }
    show(config);
  }

  private static String hex(byte[] bytes) {
    return HexFormat.of().formatHex(bytes);
  }
}
