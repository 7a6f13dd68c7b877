import io.fencekv.Request;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.ObjectInputStream;
import java.io.ObjectOutputStream;
import java.util.OptionalLong;

/** Serializes a request, or prints the serialized one. The argument is write or read. */
final class SavedRequest {
  private SavedRequest() {}

  public static void main(String[] args) throws Exception {
    Request request = Request.resume("payment", OptionalLong.of(7), "store");
    if (args[0].equals("write")) {
      try (var out = new ObjectOutputStream(new FileOutputStream("request.ser"))) {
        out.writeObject(request);
      }
      return;
    }
    try (var in = new ObjectInputStream(new FileInputStream("request.ser"))) {
      var r = (Request) in.readObject();
      System.out.printf("%s %s %s %s%n",
          r.id(), r.base().getAsLong(), r.storeId(), r.equals(request));
    }
  }
}
