/**
 * Locks, leader election, counters, queues and configs through Quorate's sidecar. Begin with {@link
 * io.quorate.client.QuorateClient}.
 */
package io.quorate.client;
