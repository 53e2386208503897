package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Answers each request with the current discount. */
@SpringBootApplication
@RestController
public class Shop {
  private final Settings settings;

  Shop(Settings settings) {
    this.settings = settings;
  }

  @GetMapping("/")
  String offer() {
    return settings.getDiscount() + "% off\n";
  }

  /** Starts the application. */
  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }
}
