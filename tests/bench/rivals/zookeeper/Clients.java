import java.util.ArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;
import org.apache.curator.retry.RetryNTimes;

/** Curator's recipes, with the arguments and the output of ../go/main.go. */
public class Clients {
  /** Returns the new value of a counter, and else 0. */
  interface Operation {
    long run() throws Exception;
  }

  static final AtomicBoolean held = new AtomicBoolean();

  static Operation operation(String kind, CuratorFramework client, String path) {
    switch (kind) {
      case "zookeeper-lock":
        var mutex = new InterProcessMutex(client, path);
        return () -> {
          mutex.acquire();
          if (held.getAndSet(true)) throw new IllegalStateException("two clients hold the lock");
          Thread.yield();
          held.set(false);
          mutex.release();
          return 0;
        };
      case "zookeeper-counter":
        var counter = new DistributedAtomicLong(client, path, new RetryNTimes(10, 10));
        return () -> {
          while (true) {
            var value = counter.increment();
            if (value.succeeded()) return value.postValue();
          }
        };
      case "zookeeper-queue":
        var queue = new SimpleDistributedQueue(client, path);
        return () -> {
          queue.offer("message".getBytes());
          queue.take();
          return 0;
        };
      default:
        throw new IllegalArgumentException(kind);
    }
  }

  public static void main(String[] args) throws Exception {
    var operations = new ArrayList<Operation>();
    for (int n = 0; n < Integer.parseInt(args[2]); n++) {
      var client = CuratorFrameworkFactory.newClient(args[1], new RetryNTimes(10, 100));
      client.start();
      client.blockUntilConnected();
      operations.add(operation(args[0], client, "/" + args[0] + args[2]));
    }
    long begin = System.nanoTime(), time = Long.parseLong(args[3]) * 1_000_000;
    var lines = new StringBuffer();
    var threads = new ArrayList<Thread>();
    for (var operation : operations) {
      int number = threads.size();
      threads.add(new Thread(() -> {
        try {
          for (long start; (start = System.nanoTime() - begin) < time; ) {
            long value = operation.run(), end = System.nanoTime() - begin;
            lines.append("[" + number + "," + start / 1e6 + "," + end / 1e6 + "," + value + "]\n");
          }
        } catch (Exception error) {
          error.printStackTrace();
          System.exit(1);
        }
      }));
    }
    threads.forEach(Thread::start);
    for (var thread : threads) thread.join();
    System.out.print(lines);
    System.exit(0);
  }
}
