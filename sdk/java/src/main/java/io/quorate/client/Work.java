package io.quorate.client;

/**
 * What a leader, a queue's worker or a config's watch does.
 *
 * @param <T> what the work is given
 * @param <E> the checked exception that it may throw
 */
@FunctionalInterface
public interface Work<T, E extends Exception> {
  /** Does the work. An interrupt means that it must stop. */
  void run(T given) throws E, InterruptedException;
}
