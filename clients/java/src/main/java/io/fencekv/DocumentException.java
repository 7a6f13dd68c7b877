package io.fencekv;

/** The keys under a prefix don't fit a record or a consumer. The message has no value. */
public final class DocumentException extends FencekvException {
  private static final long serialVersionUID = 1;

  DocumentException(String path, String why, Throwable cause) {
    super(Outcome.NOT_APPLIED, Json.quote(path) + " " + why, cause);
  }
}
