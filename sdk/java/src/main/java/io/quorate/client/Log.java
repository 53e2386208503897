package io.quorate.client;

/** Reports the failures that the client handles itself. */
final class Log {
  private static final System.Logger LOGGER = System.getLogger("io.quorate.client");

  private Log() {}

  static void warn(String text) {
    LOGGER.log(System.Logger.Level.WARNING, text);
  }

  static void error(String text) {
    LOGGER.log(System.Logger.Level.ERROR, text);
  }

  static void error(String text, Throwable cause) {
    LOGGER.log(System.Logger.Level.ERROR, text, cause);
  }
}
