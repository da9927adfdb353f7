package leasekeeper;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Sits between HikariCP and a driver's connection, and postpones its eviction while it holds an advisory lock (pool rule 9).
 * Only the connection's current user changes the locks. This object's monitor orders that with an eviction.
 * The monitor is free during a query.
 */
final class GuardedConnection implements InvocationHandler {
    private static final Logger LOG = LoggerFactory.getLogger(Leasekeeper.class);
    private static final int CHECK_TIMEOUT_MS = 30_000; // A timeout closes the connection, which releases its locks.
    private static final long RETRY_NS = TimeUnit.SECONDS.toNanos(1);

    private final Connection connection;
    private final Locks locks;
    private PoolEntry retired; // Null until the connection should close.
    private boolean isEvicted;
    private Long nextCheck = System.nanoTime(); // Null if a check has succeeded since the connection was last used.
    private boolean hasWarned;

    GuardedConnection(Connection connection, boolean isPostgresql) {
        this.connection = connection;
        locks = new Locks(isPostgresql);
    }

    /** Returns the connection to give to the pool. */
    Connection proxy() {
        return proxy(Connection.class, this);
    }

    /** Returns the guard behind a result of proxy(), or null for anything else. */
    static GuardedConnection of(Object connection) {
        boolean isProxy = connection != null && Proxy.isProxyClass(connection.getClass());
        return isProxy && Proxy.getInvocationHandler(connection) instanceof GuardedConnection guard ? guard : null;
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(GuardedConnection.class.getClassLoader(), new Class<?>[] {type}, handler));
    }

    private static Object forward(Object proxy, Object target, Method method, Object[] args) throws Throwable {
        if (method.getName().equals("equals")) {
            return proxy == args[0];
        }
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    @Override
    public Object invoke(Object proxy, Method method, Object[] args) throws Throwable {
        if (method.getName().equals("clearWarnings")) {
            onPossibleReturn();
        }
        Object result = forward(proxy, connection, method, args);
        if (!Statement.class.isAssignableFrom(method.getReturnType())) {
            return result;
        }
        String prepared = sqlIn(args);
        return prepared == null || Locks.areMentionedIn(prepared) ? observe(method.getReturnType(), result, prepared) : result;
    }

    private static String sqlIn(Object[] args) {
        return args != null && args[0] instanceof String sql ? sql : null;
    }

    private Object observe(Class<?> type, Object statement, String prepared) {
        Map<Integer, Object> parameters = new HashMap<>();
        return proxy(type, (proxy, method, args) -> {
            String name = method.getName();
            if (name.startsWith("set") && args.length > 1 && args[0] instanceof Integer position) {
                parameters.put(position, name.equals("setNull") ? null : args[1]);
            } else if (name.startsWith("execute") && !name.endsWith("Batch") || name.equals("addBatch")) {
                note(prepared != null ? prepared : sqlIn(args), parameters);
            }
            return forward(proxy, statement, method, args);
        });
    }

    private synchronized void note(String sql, Map<Integer, Object> parameters) {
        if (sql == null || !Locks.areMentionedIn(sql)) {
            return;
        }
        locks.note(sql, parameters);
        if (isEvicted && locks.mayBeHeld()) {
            retired.cancelEviction();
            isEvicted = false;
        }
    }

    /** HikariCP has no hook for a connection's return, but calls clearWarnings() then, after it has rolled back. */
    private void onPossibleReturn() {
        boolean isDue;
        synchronized (this) {
            nextCheck = System.nanoTime();
            isDue = locks.canBeChecked() && (retired != null || locks.havePiledUp());
        }
        if (isDue && HikariSupport.isCalledFrom("pool.ProxyConnection", "close")) {
            check();
        }
        evictUnlessLocked();
    }

    synchronized void retire(PoolEntry entry) {
        retired = entry;
        evictUnlessLocked();
    }

    private synchronized void evictUnlessLocked() {
        if (retired != null && !locks.mayBeHeld()) {
            isEvicted = true;
            retired.evict();
        }
    }

    /** Checks the locks of a retired connection that nobody is using. */
    void checkIfIdle() {
        PoolEntry entry;
        synchronized (this) {
            if (retired == null || !locks.canBeChecked() || nextCheck == null || System.nanoTime() - nextCheck < 0) {
                return;
            }
            entry = retired;
        }
        entry.ifIdle(this::check);
        evictUnlessLocked();
    }

    /** If the query fails, the locks count as held until the next check. */
    private void check() {
        try {
            String digits = queryValue(locks.query());
            synchronized (this) {
                locks.update(digits);
                nextCheck = null;
            }
        } catch (SQLException e) {
            synchronized (this) {
                nextCheck = System.nanoTime() + RETRY_NS;
            }
            if (!hasWarned) { // The error's message may quote a lock's name.
                LOG.warn("cannot check a connection's advisory locks (SQLSTATE {}); it stays open until a check succeeds",
                        e.getSQLState());
            }
            hasWarned = true;
        }
    }

    private String queryValue(String sql) throws SQLException {
        int previousMs = connection.getNetworkTimeout();
        connection.setNetworkTimeout(Runnable::run, CHECK_TIMEOUT_MS);
        try (Statement statement = connection.createStatement(); ResultSet rows = statement.executeQuery(sql)) {
            rows.next();
            return rows.getString(1);
        } finally {
            if (!connection.getAutoCommit()) {
                connection.rollback();
            }
            connection.setNetworkTimeout(Runnable::run, previousMs);
        }
    }
}
