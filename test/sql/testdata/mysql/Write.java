import java.sql.Connection;
import java.sql.DriverManager;

/** Runs one statement with JDBC. It knows nothing about locks. */
public final class Write {
    private Write() {
    }

    public static void main(String[] args) throws Exception {
        try (Connection db = DriverManager.getConnection(System.getenv("JDBC_URL"))) {
            db.setAutoCommit(false);
            db.createStatement().execute(args[0]);
            System.out.println("written with " + db.getMetaData().getDriverVersion());
            System.in.read();
            db.commit();
        }
    }
}
