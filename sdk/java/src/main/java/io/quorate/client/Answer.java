package io.quorate.client;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParseException;
import com.google.gson.JsonParser;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** A JSON object from the sidecar. A field that it leaves out is empty, zero or false. */
final class Answer {
  private final JsonObject fields;

  private Answer(JsonObject fields) {
    this.fields = fields;
  }

  static Answer parse(byte[] body) throws IOException {
    try {
      JsonElement value = JsonParser.parseString(new String(body, StandardCharsets.UTF_8));
      return new Answer(value.isJsonNull() ? new JsonObject() : value.getAsJsonObject());
    } catch (JsonParseException | IllegalStateException e) {
      // The parser's text may quote a payload.
      throw new IOException("the response is not a JSON object");
    }
  }

  String text(String name) {
    return field(name).map(JsonElement::getAsString).orElse("");
  }

  long integer(String name) {
    return field(name).map(JsonElement::getAsLong).orElse(0L);
  }

  double seconds(String name) {
    return field(name).map(JsonElement::getAsDouble).orElse(0.0);
  }

  boolean flag(String name) {
    return field(name).map(JsonElement::getAsBoolean).orElse(false);
  }

  List<Answer> objects(String name) {
    return items(name).map(item -> new Answer(item.getAsJsonObject())).toList();
  }

  List<Integer> integers(String name) {
    return items(name).map(JsonElement::getAsInt).toList();
  }

  private Stream<JsonElement> items(String name) {
    return field(name).stream()
        .flatMap(list -> StreamSupport.stream(list.getAsJsonArray().spliterator(), false));
  }

  private Optional<JsonElement> field(String name) {
    return Optional.ofNullable(fields.get(name)).filter(value -> !value.isJsonNull());
  }
}
