package io.quorate.client;

import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.Map;
import java.util.NoSuchElementException;
import java.util.Set;
import java.util.TreeMap;

/** All files of one revision of a config. */
public final class Config {
  private final String name;
  private final long revision;
  private final String hash;
  private final Map<String, byte[]> files = new TreeMap<>();

  private Config(String name, Answer status) {
    this.name = name;
    revision = status.integer("revision");
    hash = status.text("hash");
  }

  /** Reads the pod's revision. Returns {@code known}, which may be null, if that is the same. */
  static Config read(Sidecar sidecar, String name, Config known) {
    Request request = Request.of("GET", "configs", name);
    Answer status = sidecar.call(request);
    Config config = new Config(name, status);
    if (config.hash.isEmpty()) {
      throw new UnavailableException(
          "config " + name + " has no files yet: " + status.text("problem"));
    }
    if (known != null && known.revision == config.revision && known.hash.equals(config.hash)) {
      return known;
    }
    for (Answer file : status.objects("files")) {
      String path = file.text("path");
      Request download = request.below("GET", ("files/" + path).split("/"));
      config.files.put(path, config.download(sidecar, download));
    }
    return config;
  }

  private byte[] download(Sidecar sidecar, Request request) {
    try {
      return sidecar.send(
          request,
          (response, connection) -> {
            if (!Sidecar.header(response, "Quorate-Hash").equals(hash)) {
              throw changed(null);
            }
            return Sidecar.body(response);
          });
    } catch (QuorateException e) {
      throw e.is("unknown") ? changed(e) : e;
    }
  }

  private UnavailableException changed(Throwable cause) {
    return new UnavailableException("config " + name + " changed while it was read", cause);
  }

  /** Returns the name of the config. */
  public String name() {
    return name;
  }

  /** Returns the number of the revision. */
  public long revision() {
    return revision;
  }

  /** Returns the hash of the revision's content. */
  public String hash() {
    return hash;
  }

  /** Returns the paths of all files, in order. */
  public Set<String> paths() {
    return Collections.unmodifiableSet(files.keySet());
  }

  /**
   * Returns the content of a file.
   *
   * @throws NoSuchElementException if the revision has no file with this path
   */
  public byte[] bytes(String path) {
    byte[] content = files.get(path);
    if (content == null) {
      throw new NoSuchElementException(this + " has no file " + path + ", but " + paths());
    }
    return content.clone();
  }

  /** Returns the content of a file as UTF-8 text, or throws like {@link #bytes}. */
  public String text(String path) {
    return new String(bytes(path), StandardCharsets.UTF_8);
  }

  /** Leaves out the files, which may hold secrets. */
  @Override
  public String toString() {
    return "config " + name + " at revision " + revision;
  }
}
