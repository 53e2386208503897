import static java.nio.file.StandardWatchEventKinds.ENTRY_CREATE;
import static java.nio.file.StandardWatchEventKinds.ENTRY_DELETE;
import static java.nio.file.StandardWatchEventKinds.ENTRY_MODIFY;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.WatchEvent;
import java.nio.file.WatchKey;
import java.nio.file.WatchService;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Watches a directory, and prints the value of app.json after each switch, and of each new file. */
public class Watch {
  private static final Pattern VALUE = Pattern.compile("\"value\": *\"(\\w+)\"");

  public static void main(String[] arguments) throws IOException, InterruptedException {
    Path directory = Path.of(arguments[0]);
    WatchService service = directory.getFileSystem().newWatchService();
    directory.register(service, ENTRY_CREATE, ENTRY_MODIFY, ENTRY_DELETE);
    print(directory.resolve("app.json"));
    System.out.println("watches");
    while (true) {
      WatchKey key = service.take();
      for (WatchEvent<?> event : key.pollEvents()) {
        String name = String.valueOf(event.context());
        if (name.equals("..data")) {
          print(directory.resolve("app.json"));
        } else if (name.endsWith(".json") && event.kind() == ENTRY_CREATE) {
          print(directory.resolve(name));
        }
      }
      key.reset();
    }
  }

  private static void print(Path file) throws IOException {
    Matcher value = VALUE.matcher(Files.readString(file));
    System.out.println("saw " + (value.find() ? value.group(1) : "nothing"));
  }
}
