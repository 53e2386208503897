import io.quorate.client.DistributedQueue;
import io.quorate.client.QuorateClient;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;

/** Repeats an operation, and prints its records: PRIMITIVE NAME PAYLOAD MILLISECONDS ADDRESS... */
final class Timed implements Callable<String> {
  private static final long BEGIN = System.nanoTime();
  private static final int FIRST_ADDRESS = 4;

  private final String[] arguments;
  private final int number;
  private final StringBuilder records = new StringBuilder();
  private double start;

  private Timed(String[] arguments, int number) {
    this.arguments = arguments;
    this.number = number;
  }

  public static void main(String[] arguments) throws Exception {
    List<Timed> clients = new ArrayList<>();
    while (FIRST_ADDRESS + clients.size() < arguments.length) {
      clients.add(new Timed(arguments, clients.size()));
    }
    ExecutorService pool = Executors.newCachedThreadPool();
    List<Future<String>> results = pool.invokeAll(clients);
    pool.shutdown();
    for (Future<String> result : results) {
      System.out.print(result.get());
    }
  }

  @Override
  public String call() throws InterruptedException {
    QuorateClient client = new QuorateClient(arguments[FIRST_ADDRESS + number]);
    while (!isOver()) {
      switch (arguments[0]) {
        case "counter" -> note(client.counter(arguments[1]).add(1));
        case "lock" -> {
          client.lock(arguments[1]).acquire().close();
          note(0);
        }
        default -> work(client.queue(arguments[1]));
      }
    }
    return records.toString();
  }

  private void work(DistributedQueue queue) {
    queue.send(arguments[2]);
    try {
      queue.work(
          message -> {
            note(0);
            if (isOver()) {
              throw new InterruptedException();
            }
            queue.send(arguments[2]);
          });
    } catch (InterruptedException e) {
      // The time is over.
    }
  }

  private boolean isOver() {
    return start > Double.parseDouble(arguments[3]);
  }

  private void note(long value) {
    double end = (System.nanoTime() - BEGIN) / 1e6;
    records.append("{\"client\": ").append(number).append(", \"start\": ").append(start);
    records.append(", \"end\": ").append(end).append(", \"value\": ").append(value).append("}\n");
    start = end;
  }
}
