import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.TreeMap;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.PropertySourceLoader;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.PropertySource;
import org.springframework.core.io.FileSystemResource;

/** What Spring Boot binds from the files of a folder, of which the last by name wins. */
class SpringBinding {
  record App(String baseUrl, List<String> hosts, TreeMap<String, String> limits) {}

  static Object read(Path folder) throws IOException {
    MutablePropertySources all = new MutablePropertySources();
    try (var files = Files.list(folder)) {
      for (Path file : files.sorted().toList()) {
        String name = file.toString();
        PropertySourceLoader loader =
            name.endsWith(".yaml")
                ? new YamlPropertySourceLoader()
                : new PropertiesPropertySourceLoader();
        for (PropertySource<?> source : loader.load(name, new FileSystemResource(file))) {
          all.addFirst(source);
        }
      }
    }
    Binder binder = new Binder(ConfigurationPropertySources.from(all));
    return binder.bindOrCreate("app", App.class).toString();
  }
}
