package example;

import com.zaxxer.hikari.SQLExceptionOverride;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.postgresql.ds.PGSimpleDataSource;

/** Classes that the tests name in a pool's configuration. */
public final class Faults {
    private Faults() {
    }

    /** An application's own exception hook. */
    public static final class Hook implements SQLExceptionOverride {
        @java.lang.Override
        public Override adjudicate(SQLException e) {
            System.err.println("the application's hook saw " + e.getSQLState());
            return Override.CONTINUE_EVICT;
        }
    }

    /** Disturbs the library's first test of a replacement: the login hangs if {@code hang} is set, and otherwise throws an Error. */
    public static final class Source extends PGSimpleDataSource {
        private static final long serialVersionUID = 1;
        private final AtomicBoolean pending = new AtomicBoolean(true);
        private String firstUser;
        private boolean hang;

        public void setHang(boolean hang) {
            this.hang = hang;
        }

        @Override
        public Connection getConnection(String user, String password) throws SQLException {
            if (!isFirstUser(user) && pending.getAndSet(false)) {
                while (hang) {
                    LockSupport.park();
                }
                throw new NoClassDefFoundError("cannot log in with " + password);
            }
            return super.getConnection(user, password);
        }

        private synchronized boolean isFirstUser(String user) {
            firstUser = firstUser == null ? user : firstUser;
            return user.equals(firstUser);
        }
    }
}
