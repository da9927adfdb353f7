package example;

import com.zaxxer.hikari.SQLExceptionOverride;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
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

    /** A driver with the defect that its property {@code fault} names. */
    public static final class Source extends PGSimpleDataSource {
        private static final long serialVersionUID = 1;
        private final AtomicBoolean pending = new AtomicBoolean(true);
        private volatile boolean hasPoolLoggedIn;
        private String firstUser;
        private String fault;
        private String gate;

        public void setFault(String fault) {
            this.fault = fault;
        }

        // A hanging call continues when this file exists.
        public void setGate(String gate) {
            this.gate = gate;
        }

        @Override
        public Connection getConnection(String user, String password) throws SQLException {
            boolean isReplacement = !isFirstUser(user);
            boolean isFirstReplacement = isReplacement && pending.getAndSet(false);
            if (fault.equals("first-replacement-throws") && isFirstReplacement) {
                throw new NoClassDefFoundError("cannot log in with " + password);
            }
            boolean isTest = Thread.currentThread().getName().startsWith("leasekeeper-");
            if (!isTest) {
                hasPoolLoggedIn = true;
            }
            boolean hangs = fault.equals("replacements-hang") && isReplacement
                    || fault.equals("first-replacement-hangs") && isFirstReplacement
                    || fault.equals("tests-hang") && isTest && hasPoolLoggedIn;
            if (hangs) {
                System.err.println("a login hangs");
                awaitGate();
            }
            Connection connection = super.getConnection(user, password);
            return proxy(Connection.class, (self, method, args) -> {
                if (hangs && method.getName().equals("close")) {
                    System.err.println("the late connection is closed");
                }
                boolean isCommand = Thread.currentThread().getName().equals("main");
                if (fault.equals("close-hangs") && !isTest && !isCommand && method.getName().equals("close")) {
                    awaitGate();
                }
                return call(connection, method, args);
            });
        }

        private void awaitGate() {
            while (gate == null || !Files.exists(Path.of(gate))) {
                LockSupport.parkNanos(50_000_000);
            }
        }

        private Object call(Connection connection, Method method, Object[] args) throws Throwable {
            if (fault.equals("timeout-missing") && method.getName().endsWith("NetworkTimeout")) {
                throw new AbstractMethodError();
            }
            if (fault.equals("timeout-unsupported") && method.getName().equals("setNetworkTimeout")) {
                throw new UnsupportedOperationException();
            }
            if (fault.equals("statement-disconnects") && method.getName().equals("createStatement")) {
                return proxy(Statement.class, (self, called, unused) -> {
                    connection.close();
                    throw new SQLException("the server hung up in " + called.getName(), "08006");
                });
            }
            try {
                return method.invoke(connection, args);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        }

        private static <T> T proxy(Class<T> type, InvocationHandler handler) {
            return type.cast(Proxy.newProxyInstance(Faults.class.getClassLoader(), new Class<?>[] {type}, handler));
        }

        private synchronized boolean isFirstUser(String user) {
            firstUser = firstUser == null ? user : firstUser;
            return user.equals(firstUser);
        }
    }
}
