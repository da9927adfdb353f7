package leasekeeper;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Objects;

/**
 * A session's identity. Its number means nothing to another server behind the same address.
 *
 * @param server identifies the database server
 * @param aliveTest a statement for another connection to that server; if the session has ended, it returns 0 or fails with 1094
 */
record SessionId(String server, String aliveTest) {
    // None of these statements needs a privilege. Unlike the function behind it, the view pg_stat_activity is often closed.
    private static final String POSTGRESQL_QUERY = "SELECT EXTRACT(EPOCH FROM pg_postmaster_start_time()), "
            + "CONCAT('SELECT COUNT(*) FROM pg_stat_get_activity(', pg_backend_pid(), ')')";
    private static final String MYSQL_QUERY = "SELECT CONCAT(@@hostname, ':', @@port, ':', @@server_id), "
            + "CONCAT(IF(VERSION() LIKE '%MariaDB%', 'SHOW EXPLAIN FOR ', 'EXPLAIN FOR CONNECTION '), CONNECTION_ID())";

    static SessionId ask(Statement statement, boolean isPostgresql) throws SQLException {
        try (ResultSet rows = statement.executeQuery(isPostgresql ? POSTGRESQL_QUERY : MYSQL_QUERY)) {
            return rows.next() ? new SessionId(rows.getString(1), rows.getString(2)) : null;
        }
    }

    boolean sharesServerWith(SessionId other) {
        return other != null && Objects.equals(server, other.server);
    }
}
