package io.quorate.client;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.net.SocketAddress;
import java.net.SocketException;
import java.net.SocketImpl;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.net.UnixDomainSocketAddress;
import java.nio.channels.Channels;
import java.nio.channels.ClosedByInterruptException;
import java.nio.channels.SocketChannel;
import java.util.concurrent.Future;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.HttpException;
import org.apache.hc.core5.http.config.Http1Config;
import org.apache.hc.core5.http.impl.io.DefaultBHttpClientConnection;
import org.apache.hc.core5.http.message.MessageSupport;
import org.apache.hc.core5.io.Closer;

/**
 * The connection of one request. An interrupt or its time limit closes it, which withdraws a
 * waiting claim. It is never reused, because a pooled connection that the sidecar has just closed
 * would make the outcome of a write uncertain.
 */
final class Connection implements AutoCloseable {
  private static final Http1Config LIMITS =
      Http1Config.custom().setMaxLineLength(8192).setMaxHeaderCount(100).build();

  private final SocketAddress address;
  private final SocketChannel channel;
  private Future<?> timeout;
  private volatile boolean isOverdue;

  Connection(SocketAddress address) throws IOException {
    this.address = address;
    boolean isUnix = address instanceof UnixDomainSocketAddress;
    channel = isUnix ? SocketChannel.open(StandardProtocolFamily.UNIX) : SocketChannel.open();
  }

  /** Closes the connection after this time, in place of an earlier limit. */
  synchronized void limit(double seconds) {
    if (timeout != null) {
      timeout.cancel(false);
    }
    timeout =
        Threads.after(
            seconds,
            () -> {
              isOverdue = true;
              close();
            });
  }

  void connect() throws IOException {
    if (address instanceof InetSocketAddress host) {
      InetAddress resolved = InetAddress.getByName(host.getHostString());
      channel.connect(new InetSocketAddress(resolved, host.getPort()));
      channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
    } else {
      channel.connect(address);
    }
  }

  /** Sends the request, and returns the response as soon as its headers have arrived. */
  ClassicHttpResponse exchange(ClassicHttpRequest request) throws IOException {
    DefaultBHttpClientConnection http = new DefaultBHttpClientConnection(LIMITS);
    http.bind(new ChannelSocket(channel));
    try {
      http.sendRequestHeader(request);
      http.sendRequestEntity(request);
      http.flush();
      ClassicHttpResponse response = http.receiveResponseHeader();
      if (response == null) {
        throw new IOException("it has closed the connection");
      }
      if (MessageSupport.canResponseHaveBody(request.getMethod(), response)) {
        http.receiveResponseEntity(response);
      }
      return response;
    } catch (HttpException e) {
      throw new IOException("the response is not HTTP", e);
    }
  }

  /** Says why the connection has failed. */
  String explain(IOException failure) {
    if (failure instanceof ClosedByInterruptException) {
      return "the thread was interrupted";
    }
    return isOverdue ? "the time limit has passed" : failure.toString();
  }

  @Override
  public synchronized void close() {
    if (timeout != null) {
      timeout.cancel(false);
    }
    Closer.closeQuietly(channel);
  }

  /** HttpCore needs a socket, and Java offers Unix sockets only as channels. */
  private static final class ChannelSocket extends Socket {
    private final SocketChannel channel;

    ChannelSocket(SocketChannel channel) throws SocketException {
      super((SocketImpl) null);
      this.channel = channel;
    }

    @Override
    public InputStream getInputStream() {
      return Channels.newInputStream(channel);
    }

    @Override
    public OutputStream getOutputStream() {
      return Channels.newOutputStream(channel);
    }
  }
}
