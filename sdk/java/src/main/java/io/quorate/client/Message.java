package io.quorate.client;

import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.Optional;

/** A received message. Its token rises with each delivery. */
public final class Message extends Held {
  private final Answer fields;

  Message(Grant grant, Answer fields) {
    super(grant, fields.integer("token"));
    this.fields = fields;
  }

  /** Returns what identifies the message in its queue. */
  public String id() {
    return fields.text("id");
  }

  /** Returns the name that the message was sent with. */
  public Optional<String> name() {
    return Optional.of(fields.text("name")).filter(name -> !name.isEmpty());
  }

  /** Returns the number of this attempt, from 1 and without deliveries that were given back. */
  public int attempts() {
    return (int) fields.integer("attempts");
  }

  /** Returns what was sent. */
  public byte[] payload() {
    String text = fields.text("payload");
    return text.isEmpty()
        ? Base64.getDecoder().decode(fields.text("binaryPayload"))
        : text.getBytes(StandardCharsets.UTF_8);
  }

  /** Returns the payload as UTF-8 text. */
  public String text() {
    return new String(payload(), StandardCharsets.UTF_8);
  }
}
