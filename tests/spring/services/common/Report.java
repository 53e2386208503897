package shop;

import java.util.Map;
import java.util.TreeMap;
import org.springframework.core.env.ConfigurableEnvironment;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Reports the value of each property below {@code shop}, whichever source has it. */
@RestController
class Report {
  private final ConfigurableEnvironment environment;

  Report(ConfigurableEnvironment environment) {
    this.environment = environment;
  }

  @GetMapping("/properties")
  Map<String, String> properties() {
    Map<String, String> values = new TreeMap<>();
    for (PropertySource<?> source : environment.getPropertySources()) {
      if (source instanceof EnumerablePropertySource<?> listed) {
        for (String name : listed.getPropertyNames()) {
          if (name.startsWith("shop.")) {
            values.put(name, environment.getProperty(name));
          }
        }
      }
    }
    return values;
  }
}
