package leasekeeper;

import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.Set;

/** Follows the application through the results of GET_LOCK, to see whether all of them are refusals. It never moves the cursor. */
final class LockResult {
    private static final Set<String> JUMPS = Set.of("absolute", "afterLast", "last", "relative");

    private boolean isDecided;

    /** Takes a call of the result set that has just returned. Returns true at most once, when no row is left to report a success. */
    boolean showsRefusal(ResultSet rows, String method, Object returned) {
        isDecided |= JUMPS.contains(method);
        if (isDecided || !method.equals("next") && !method.equals("first")) {
            return false;
        }
        try {
            boolean hasRow = (Boolean) returned;
            boolean isSuccess = hasRow && rows.getLong(1) != 0;
            // Most programs do not call next() again after the only row.
            isDecided = isSuccess || !hasRow || rows.isLast();
            return isDecided && !isSuccess;
        } catch (SQLException e) {
            isDecided = true; // A streaming result may not support isLast(). The lock then counts as held.
            return false;
        }
    }
}
