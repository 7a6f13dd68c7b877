import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.Scanner;

/** Writes each line of its input to the report, and prints the SQLSTATE. Its argument is the URL. */
class WithJDBC {
    public static void main(String[] args) throws SQLException {
        try (var db = DriverManager.getConnection(args[0]); var input = new Scanner(System.in)) {
            while (input.hasNextLine()) {
                try (var update = db.prepareStatement("UPDATE reports SET body = ?")) {
                    update.setString(1, input.nextLine());
                    update.executeUpdate();
                    System.out.println("00000");
                } catch (SQLException error) {
                    System.out.println(error.getSQLState());
                }
            }
        }
    }
}
