package leasekeeper;

import java.sql.SQLException;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Pattern;

/** Classifies the errors of PostgreSQL (by SQLSTATE) and of MySQL and MariaDB (by error code), and removes secrets from them. */
final class SqlErrors {
    private static final String POSTGRESQL_UNDEFINED_OBJECT = "42704";
    private static final int MYSQL_NO_SUCH_GRANT = 1141;

    private static final Set<Integer> MYSQL_WRONG_PASSWORD = Set.of(1045, 1698);
    /**
     * No access to the database or from the host, an expired password, a locked account, or an unknown user. MySQL 8 pretends that
     * an unknown user has a random authentication plugin, which the server (1524) or the driver (1251) may lack.
     */
    private static final Set<Integer> MYSQL_REFUSED = Set.of(1044, 1130, 1251, 1524, 1820, 1862, 3118, 3955, 4150, 4151, 6126, 6127);
    private static final Set<Integer> MYSQL_FULL = Set.of(1040, 1203, 1226);
    private static final Set<Integer> MYSQL_PRIVILEGE = Set.of(1044, 1045, 1142, 1143, 1370, 1820);
    /** PostgreSQL reports a table, type or function as undefined if the user may no longer use its schema. */
    private static final Pattern PRIVILEGE_STATE = Pattern.compile("28...|3F000|42501|42704|42883|42P01");
    private static final Pattern NETWORK_STATE = Pattern.compile("08000|08001|08003|08006|08S01");
    /** PgBouncer reports every error as 08P01, so only the text tells them apart. */
    private static final Pattern REFUSED_TEXT = Pattern.compile(
            "pg_hba\\.conf|not permitted to log in|role \".*\" does not exist|permission denied for database|no such user");
    private static final Pattern FULL_TEXT = Pattern.compile("too many (clients|connections)|connection slots are reserved");

    /** Why a login failed. */
    enum Failure {
        /** A wrong password on MySQL or MariaDB, which can lock the account after a few of them. */
        WRONG_PASSWORD_MAY_LOCK,
        WRONG_PASSWORD,
        /** Any other refusal of the credentials. */
        REFUSED,
        SERVER_FULL,
        /** An unknown error that mentions the user or an authentication plugin. */
        SUSPECT,
        OTHER;

        boolean isRefusal() {
            return this == WRONG_PASSWORD_MAY_LOCK || this == WRONG_PASSWORD || this == REFUSED;
        }
    }

    private SqlErrors() {
    }

    /** Classifies a failed login. Drivers wrap the server's error if it occurs in their own first statements. */
    static Failure classify(SQLException e, Credentials credentials) {
        boolean isSuspect = false;
        for (Throwable cause = e; cause != null; cause = cause.getCause()) {
            Failure failure = cause instanceof SQLException error ? classify(error) : Failure.OTHER;
            if (failure != Failure.OTHER) {
                return failure;
            }
            isSuspect |= mayHideRefusal(cause, credentials.username());
        }
        return isSuspect ? Failure.SUSPECT : Failure.OTHER;
    }

    /** The errors of an outage name the host or the database, which may have the same name as the user. They must not count. */
    private static boolean mayHideRefusal(Throwable e, String user) {
        String text = String.valueOf(e.getMessage()).replaceAll("database:? \\S+", "");
        if (text.contains("authentication plugin")) {
            return true; // The server may ask an unknown user for a plugin that the driver lacks.
        }
        if (e instanceof SQLException error && !NETWORK_STATE.matcher(state(error)).matches()) {
            return Pattern.compile("(?<!\\w)" + Pattern.quote(user) + "(?!\\w)").matcher(text).find();
        }
        // With autoReconnect, Connector/J has the server's message only in a cause that is not an SQLException.
        return text.contains("'" + user + "'@");
    }

    private static Failure classify(SQLException e) {
        String state = state(e);
        String text = state.isEmpty() || state.equals("08P01") ? String.valueOf(e.getMessage()) : "";
        if (MYSQL_WRONG_PASSWORD.contains(e.getErrorCode())) {
            return Failure.WRONG_PASSWORD_MAY_LOCK;
        }
        if (state.equals("28P01") || text.contains("authentication failed")) {
            return Failure.WRONG_PASSWORD;
        }
        if (state.matches("28...|42501") || MYSQL_REFUSED.contains(e.getErrorCode()) || REFUSED_TEXT.matcher(text).find()) {
            return Failure.REFUSED;
        }
        if (state.equals("53300") || MYSQL_FULL.contains(e.getErrorCode()) || FULL_TEXT.matcher(text).find()) {
            return Failure.SERVER_FULL;
        }
        return Failure.OTHER;
    }

    /** Whether a statement failed as it does for a dropped user: access is denied, or a name is no longer visible. */
    static boolean mayMeanRevoked(SQLException e) {
        return PRIVILEGE_STATE.matcher(state(e)).matches() || MYSQL_PRIVILEGE.contains(e.getErrorCode());
    }

    /** Whether PostgreSQL has refused only this statement. During a login, the same state refuses the user. */
    static boolean forbidsStatement(SQLException e) {
        return state(e).equals("42501");
    }

    /** Whether the statement of {@link Locks#userTest} has failed because the session's user no longer exists. */
    static boolean saysUserIsDropped(SQLException e) {
        return state(e).equals(POSTGRESQL_UNDEFINED_OBJECT) || e.getErrorCode() == MYSQL_NO_SUCH_GRANT;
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
