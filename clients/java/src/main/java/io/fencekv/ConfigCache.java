package io.fencekv;

import static java.nio.file.LinkOption.NOFOLLOW_LINKS;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.BasicFileAttributes;
import java.nio.file.attribute.PosixFileAttributes;
import java.nio.file.attribute.PosixFilePermissions;
import java.nio.file.attribute.UserPrincipal;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The last good document, in a file whose format all clients share. Trouble is only logged. */
final class ConfigCache {
  private static final int FORMAT = 1;
  private static final String LAYOUT =
      "{\"format\":%s,\"layers\":%s,\"endpoints\":%s,\"store\":%s,\"digest\":%s,\"document\":%s}\n";
  private static final int MAX_SIZE = 128 << 20; // far more than any document
  private static final Pattern HOST_AND_PORT =
      Pattern.compile("https?://(.+?)\\.?(?::80|:443|(:\\d+))?/?");

  private final Path file; // null if there is no cache
  private final List<String> layers;
  private final List<String> endpoints;
  private final boolean strict;
  private Saved written;
  private boolean failing;

  ConfigCache(ConfigOptions options, List<Endpoint> endpoints) {
    this.file = options.cache();
    this.layers = options.layers();
    this.endpoints = endpoints.stream().map(Endpoint::url).distinct().toList();
    this.strict = options.hasStrictCache();
  }

  /** Returns a warning about a flaw that the next write would hide until an outage. */
  Optional<String> findFlaw() {
    try {
      if (file != null && Files.isRegularFile(file) && Files.size(file) > 0) {
        parse(strict);
      }
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of("the cache " + file
          + " is not fit for an outage, because the program can't start from it: " + e);
    }
  }

  /** Returns the ID of the store whose values the file has for these endpoints, or "". */
  String findStore() {
    try {
      return file == null ? "" : parse(true).storeOfValues();
    } catch (IOException e) {
      return "";
    }
  }

  /** If the file can't be used, this adds the reason to the failure of the start. */
  Optional<ConfigDocument> read(FencekvException failure) {
    try {
      return file == null ? Optional.empty() : Optional.of(parse(strict).document());
    } catch (NoSuchFileException e) {
      return Optional.empty();
    } catch (IOException e) {
      String why = "the cache " + file + " is not used: " + e;
      Log.warn(why);
      failure.addSuppressed(new IOException(why, e));
      return Optional.empty();
    }
  }

  void write(ConfigDocument document, String store) {
    var next = new Saved(document, store);
    if (file == null || next.equals(written)) {
      return;
    }
    try {
      replace(Text.utf8(LAYOUT.formatted(FORMAT, Json.write(layers), Json.write(endpoints),
          Json.quote(store), Json.quote(document.digest()), document.json())));
      written = next;
      failing = false;
    } catch (IOException e) {
      if (!failing) {
        Log.warn("the cache " + file + " can't be written, so a start during an outage won't "
            + "have these values: " + e);
      }
      failing = true;
    }
  }

  private Saved parse(boolean checksOrigin) throws IOException {
    checkPrivate();
    Json saved;
    try (InputStream in = Files.newInputStream(file, NOFOLLOW_LINKS)) {
      saved = Json.parse(in.readNBytes(MAX_SIZE));
    }
    ConfigDocument document = ConfigDocument.in(saved);
    if (saved.number("format") != FORMAT || document == null || document.digest().isEmpty()) {
      throw new IOException("it has an unknown format");
    }
    if (!layers.equals(saved.list("layers"))) {
      throw new IOException("it belongs to other layers");
    }
    if (checksOrigin) {
      checkOrigin(saved.list("endpoints").stream().map(String::valueOf).toList());
    }
    return new Saved(document, saved.text("store"));
  }

  private void checkOrigin(List<String> saved) throws IOException {
    List<String> own = endpoints.stream().map(ConfigCache::address).toList();
    if (!saved.isEmpty() && saved.stream().map(ConfigCache::address).noneMatch(own::contains)) {
      throw new IOException("it was written for " + String.join(",", saved)
          + ", but this program uses " + String.join(",", endpoints)
          + ". If that is the same cluster, also list one of the old endpoints for a start");
    }
  }

  // Is the same for all spellings. It has no scheme, because a cluster may begin to use TLS.
  private static String address(String endpoint) {
    Matcher parts = HOST_AND_PORT.matcher(endpoint.toLowerCase(Locale.ROOT));
    if (!parts.matches()) {
      return endpoint;
    }
    boolean isLocal = List.of("127.0.0.1", "[::1]").contains(parts.group(1));
    return (isLocal ? "localhost" : parts.group(1)) + Objects.toString(parts.group(2), "");
  }

  // Whoever can write the file chooses the program's configuration.
  private void checkPrivate() throws IOException {
    if (!Files.readAttributes(file, BasicFileAttributes.class, NOFOLLOW_LINKS).isRegularFile()) {
      throw new IOException("it is not a regular file");
    }
    if (file.getFileSystem().supportedFileAttributeViews().contains("posix")) {
      var facts = Files.readAttributes(file, PosixFileAttributes.class, NOFOLLOW_LINKS);
      if (!PosixFilePermissions.toString(facts.permissions()).endsWith("------")
          || !isThisUser(facts.owner())) {
        throw new IOException("it must belong to this user, and have the mode 0600. "
            + "If Kubernetes' fsGroup changes it, set fsGroupChangePolicy: OnRootMismatch");
      }
    }
  }

  // The user of a container often has no name, and only a new file then shows who it is.
  private boolean isThisUser(UserPrincipal owner) throws IOException {
    if (owner.getName().equals(System.getProperty("user.name"))) {
      return true;
    }
    Path probe = newPrivateFile();
    try {
      return owner.equals(Files.getOwner(probe));
    } finally {
      Files.delete(probe);
    }
  }

  private void replace(byte[] contents) throws IOException {
    if (Files.exists(file) && !Files.isRegularFile(file)) {
      throw new IOException("it is not a regular file");
    }
    Path next = newPrivateFile();
    try {
      Files.write(next, contents, StandardOpenOption.SYNC, NOFOLLOW_LINKS);
      Files.move(next, file, StandardCopyOption.ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(next);
    }
  }

  private Path newPrivateFile() throws IOException {
    return Files.createTempFile(file.getParent(), "." + file.getFileName() + ".", "");
  }

  /** The store is "" in a file from another client, or from before 0.7.0. */
  private record Saved(ConfigDocument document, String store) {
    String storeOfValues() {
      return document.isEmpty() ? "" : store;
    }
  }
}
