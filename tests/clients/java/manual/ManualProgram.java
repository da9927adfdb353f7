import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.List;
import java.util.Scanner;
import leasekeeper.Leasekeeper;
import org.postgresql.ds.PGSimpleDataSource;
import org.postgresql.jdbc.PgConnection;

/**
 * Uses the library in each way that the manual describes. For each line of input, it prints the user of each pool.
 * The arguments are a PostgreSQL URL with a query, and the agent's socket.
 */
public final class ManualProgram {
    private ManualProgram() {
    }

    public static void main(String[] args) throws SQLException {
        HikariConfig config = new HikariConfig();
        config.setJdbcUrl(args[0]);
        config.setMaximumPoolSize(1);
        config.setUsername("overridden");
        config.setPassword("overridden");
        config.addDataSourceProperty("user", "overridden");
        HikariDataSource copied = Leasekeeper.manage(config, "db");

        HikariDataSource configuredLater = new HikariDataSource();
        Leasekeeper.manage(configuredLater, "db", Path.of(args[1]), "later");
        configuredLater.setJdbcUrl(args[0]);
        configuredLater.setMaximumPoolSize(1);

        PGSimpleDataSource source = new PGSimpleDataSource();
        source.setUrl(args[0] + "&user=overridden");
        HikariConfig withSource = new HikariConfig();
        withSource.setDataSource(source);
        withSource.setMaximumPoolSize(1);
        withSource.setAutoCommit(false);
        withSource.setReadOnly(true);

        List<HikariDataSource> pools = List.of(copied, configuredLater, Leasekeeper.manage(withSource, "db", null, null));
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); input.nextLine()) {
            for (HikariDataSource pool : pools) {
                try (Connection connection = pool.getConnection()) {
                    ResultSet rows = connection.unwrap(PgConnection.class).execSQLQuery("SELECT session_user");
                    rows.next();
                    System.out.print(rows.getString(1) + " ");
                }
            }
            System.out.println();
        }
        pools.forEach(HikariDataSource::close);
    }
}
