package io.quorate.client;

/**
 * The result of sending a message.
 *
 * @param id identifies the message in its queue
 * @param duplicate whether the queue knew the message's name, and has kept the earlier message
 */
public record Sent(String id, boolean duplicate) {}
