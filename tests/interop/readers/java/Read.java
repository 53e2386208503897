import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.io.Reader;
import java.math.BigInteger;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.stream.Collectors;
import org.yaml.snakeyaml.LoaderOptions;
import org.yaml.snakeyaml.Yaml;
import org.yaml.snakeyaml.constructor.SafeConstructor;

/**
 * Reads files as applications do, and prints what they get.
 *
 * <pre>java Read READER &lt;paths      a line of JSON for each path; ../README.md describes it</pre>
 */
class Read {
  interface Load {
    Object read(Path path) throws IOException;
  }

  static final Map<String, Load> READERS =
      Map.of(
          "Spring", SpringBinding::read,
          "SnakeYAML", Read::snakeYaml,
          "Properties-stream", Read::fromStream,
          "Properties-reader", Read::fromReader);

  public static void main(String[] arguments) throws IOException {
    Load load = READERS.get(arguments[0]);
    PrintStream output = new PrintStream(System.out, false, StandardCharsets.UTF_8);
    BufferedReader paths =
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String path = paths.readLine(); path != null; path = paths.readLine()) {
      try {
        output.println(typed(load.read(Path.of(path))));
      } catch (Exception error) {
        output.println("{\"error\":" + quoted(error.toString()) + "}");
      }
    }
    output.flush();
  }

  static Object snakeYaml(Path path) throws IOException {
    LoaderOptions options = new LoaderOptions();
    try (InputStream file = Files.newInputStream(path)) {
      return new Yaml(new SafeConstructor(options)).load(file);
    }
  }

  static Object fromStream(Path path) throws IOException {
    Properties properties = new Properties();
    try (InputStream file = Files.newInputStream(path)) {
      properties.load(file);
    }
    return properties;
  }

  static Object fromReader(Path path) throws IOException {
    Properties properties = new Properties();
    try (Reader file = Files.newBufferedReader(path)) {
      properties.load(file);
    }
    return properties;
  }

  static String typed(Object value) {
    if (value == null) {
      return "{\"null\":true}";
    } else if (value instanceof Boolean) {
      return "{\"b\":" + value + "}";
    } else if (value instanceof Integer || value instanceof Long || value instanceof BigInteger) {
      return "{\"i\":\"" + value + "\"}";
    } else if (value instanceof Double) {
      return "{\"f\":\"" + value + "\"}";
    } else if (value instanceof String text) {
      return "{\"s\":" + quoted(text) + "}";
    } else if (value instanceof List<?> items) {
      return items.stream().map(Read::typed).collect(Collectors.joining(",", "{\"list\":[", "]}"));
    } else if (value instanceof Map<?, ?> members) {
      return members.entrySet().stream()
          .map(member -> "[" + typed(member.getKey()) + "," + typed(member.getValue()) + "]")
          .collect(Collectors.joining(",", "{\"map\":[", "]}"));
    }
    return "{\"other\":" + quoted(value.getClass().getSimpleName() + " " + value) + "}";
  }

  static String quoted(String text) {
    StringBuilder quoted = new StringBuilder("\"");
    for (char c : text.toCharArray()) {
      if (c == '"' || c == '\\') {
        quoted.append('\\').append(c);
      } else if (c < ' ' || c > '~') {
        quoted.append(String.format("\\u%04x", (int) c));
      } else {
        quoted.append(c);
      }
    }
    return quoted.append('"').toString();
  }
}
