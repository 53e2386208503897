package shop;

import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.security.config.Customizer;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.web.SecurityFilterChain;

/** Only the refresh needs a password. */
@Configuration
class Security {
  private static final String REFRESH = "/actuator/refresh";

  @Bean
  SecurityFilterChain chain(HttpSecurity http) throws Exception {
    return http.authorizeHttpRequests(
            paths -> paths.requestMatchers(REFRESH).authenticated().anyRequest().permitAll())
        .csrf(csrf -> csrf.ignoringRequestMatchers(REFRESH))
        .httpBasic(Customizer.withDefaults())
        .build();
  }
}
