package leasekeeper;

import java.sql.SQLException;
import java.util.Objects;
import java.util.Set;

/** Classifies the errors of PostgreSQL (by SQLSTATE) and of MySQL and MariaDB (by error code), and removes secrets from them. */
final class SqlErrors {
    /** 1524 is how MySQL 8.4 reports some unknown users. */
    private static final Set<Integer> MYSQL_REFUSED = Set.of(1044, 1045, 1130, 1524, 1698);
    private static final Set<Integer> MYSQL_FULL = Set.of(1040, 1203);

    private SqlErrors() {
    }

    /** Whether a login failed because of the credentials. */
    static boolean isRefusal(SQLException e) {
        return state(e).matches("28...|42501") || MYSQL_REFUSED.contains(e.getErrorCode());
    }

    /** Whether a login failed because the server has too many connections. */
    static boolean isServerFull(SQLException e) {
        return state(e).equals("53300") || MYSQL_FULL.contains(e.getErrorCode());
    }

    /** Whether a statement failed as it does for a dropped user: access is denied, or a name is no longer visible. */
    static boolean mayMeanRevoked(SQLException e) {
        return state(e).matches("(28|3F|42)...");
    }

    /** Returns the exception itself unless it or a cause quotes the credentials, as servers do when they refuse a login. */
    static SQLException redact(SQLException e, Credentials credentials) {
        for (Throwable cause = e; cause != null; cause = cause.getCause()) {
            if (!redact(cause.toString(), credentials).equals(cause.toString())) {
                return new SQLException(redact(String.valueOf(e.getMessage()), credentials), e.getSQLState(), e.getErrorCode());
            }
        }
        return e;
    }

    private static String redact(String text, Credentials credentials) {
        String result = text;
        for (String secret : new String[] {credentials.password(), credentials.username()}) {
            result = secret.isEmpty() ? result : result.replace(secret, "***");
        }
        return result;
    }

    private static String state(SQLException e) {
        return Objects.requireNonNullElse(e.getSQLState(), "");
    }
}
