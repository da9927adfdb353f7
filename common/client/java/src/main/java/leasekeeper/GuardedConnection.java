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
import java.util.concurrent.atomic.AtomicReference;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Sits between HikariCP and a driver's connection, and postpones its eviction while it holds an advisory lock (pool rule 9).
 * Only the connection's current user changes the locks, and decides on the eviction. This object's monitor is free during a query.
 */
final class GuardedConnection implements InvocationHandler {
    private static final Logger LOG = LoggerFactory.getLogger(Leasekeeper.class);
    private static final int CHECK_TIMEOUT_MS = 30_000; // A timeout closes the connection, which releases its locks.
    // This timeout applies if no lock is known. A firewall may have dropped the idle connection, and a request may be waiting.
    private static final int COUNT_TIMEOUT_MS = 1_000;
    private static final long RETRY_NS = TimeUnit.SECONDS.toNanos(1);

    private final Connection connection;
    private final boolean isPostgresql;
    private final Locks locks;
    private final AtomicReference<String> loss; // The error for the pool's next checkout. All its connections share this.
    private boolean hasRun; // The connection's current user has created a statement.
    private PoolEntry retired; // Null until the connection should close.
    private boolean isEvicted;
    private Long nextCheck = System.nanoTime(); // Null if a check has succeeded since the connection was last used.
    private boolean hasWarned;
    private LockResult awaited; // Null unless the last statement that mentions a lock may turn out to have been refused.
    private boolean isUnkept;
    private volatile boolean wasAlive; // The server has responded while the retired connection may have held a lock.

    GuardedConnection(Connection connection, boolean isPostgresql, AtomicReference<String> loss) {
        this.connection = connection;
        this.loss = loss;
        this.isPostgresql = isPostgresql;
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
        } else if (method.getName().equals("setNetworkTimeout")) { // HikariCP calls this after its own statements.
            hasRun = false;
        }
        if (!Statement.class.isAssignableFrom(method.getReturnType())) {
            return forward(proxy, connection, method, args);
        }
        throwLoss(method);
        Object result = forward(proxy, connection, method, args);
        String prepared = sqlIn(args);
        return prepared == null || Locks.areMentionedIn(prepared) ? observe(method.getReturnType(), result, prepared) : result;
    }

    /** Fails only a checkout's first statement, because a later one may release another lock. HikariCP's own do not count. */
    private void throwLoss(Method method) throws SQLException {
        boolean isFirst = !hasRun;
        hasRun = true;
        if (isFirst && loss.get() != null && HikariSupport.isCalledFrom("pool.ProxyConnection", method.getName())) {
            String message = loss.getAndSet(null);
            if (message != null) {
                throw new SQLException(message, "HY000");
            }
        }
    }

    private static String sqlIn(Object[] args) {
        return args != null && args[0] instanceof String sql ? sql : null;
    }

    private Object observe(Class<?> type, Object statement, String prepared) {
        Map<Integer, Object> parameters = new HashMap<>();
        AtomicReference<LockResult> result = new AtomicReference<>(); // It belongs to the statement's last execution.
        return proxy(type, (proxy, method, args) -> {
            String name = method.getName();
            if (name.startsWith("set") && args.length > 1 && args[0] instanceof Integer position) {
                parameters.put(position, name.equals("setNull") ? null : args[1]);
            } else if (name.startsWith("execute") && !name.endsWith("Batch") || name.equals("addBatch")) {
                result.set(note(prepared != null ? prepared : sqlIn(args), parameters));
            }
            Object value = forward(proxy, statement, method, args);
            boolean isResult = result.get() != null && (name.equals("executeQuery") || name.equals("getResultSet"));
            if (isResult && value instanceof ResultSet rows && ((Statement) statement).getMaxRows() == 0) {
                return observe(rows, result.get());
            }
            return value;
        });
    }

    private ResultSet observe(ResultSet rows, LockResult result) {
        return proxy(ResultSet.class, (proxy, method, args) -> {
            Object value = forward(proxy, rows, method, args);
            if (result.showsRefusal(rows, method.getName(), value)) {
                noteRefusal(result);
            }
            return value;
        });
    }

    private synchronized void noteRefusal(LockResult result) {
        if (result == awaited) {
            locks.noteRefusal();
        }
    }

    /** Returns null unless the statement's rows may show that its lock was refused. */
    private synchronized LockResult note(String sql, Map<Integer, Object> parameters) {
        if (sql == null || !Locks.areMentionedIn(sql)) {
            return null;
        }
        awaited = locks.note(sql, parameters) ? new LockResult() : null;
        return awaited;
    }

    /** HikariCP has no hook for a connection's return, but calls clearWarnings() then, after it has rolled back. */
    private void onPossibleReturn() {
        hasRun = false;
        boolean isDue;
        synchronized (this) {
            nextCheck = System.nanoTime();
            isDue = !isEvicted && (retired != null || locks.havePiledUp());
        }
        if (isDue && HikariSupport.isCalledFrom("pool.ProxyConnection", "close")) {
            check();
        }
    }

    void retire(PoolEntry entry) {
        synchronized (this) {
            if (retired == null) {
                nextCheck = System.nanoTime();
            }
            retired = entry;
        }
        checkIfIdle();
    }

    /** The agent has refused to keep the connection's version, so a lock no longer postpones the eviction. */
    synchronized void onUnkept() {
        if (!isUnkept) {
            isUnkept = true;
            nextCheck = System.nanoTime();
        }
    }

    /** Closes a retired connection that nobody is using, unless it holds a lock. */
    void checkIfIdle() {
        PoolEntry entry;
        boolean wasEvicted;
        synchronized (this) {
            if (retired == null || (!isEvicted && (nextCheck == null || System.nanoTime() - nextCheck < 0))) {
                return;
            }
            entry = retired;
            wasEvicted = isEvicted;
        }
        if (wasEvicted) { // Some versions of HikariCP close an evicted connection only at its next checkout.
            entry.evict();
        } else {
            entry.ifIdle(this::check);
        }
    }

    /** Forgets the locks that have been released, and evicts a retired connection unless it must stay open. */
    private void check() {
        PoolEntry entry;
        boolean isUserLost;
        synchronized (this) {
            if (isEvicted) {
                return;
            }
            nextCheck = null;
            entry = retired;
            isUserLost = isUnkept;
        }
        if (locks.canBeChecked()) {
            forgetReleasedLocks();
        }
        if (entry != null && prepareToClose(isUserLost)) {
            synchronized (this) {
                isEvicted = true;
            }
            entry.evict();
        }
    }

    /**
     * Asks the server for locks that no statement has shown, such as those of a stored routine, and reports the loss of a lock.
     * A lock does not protect a connection whose user is gone or about to go: the revocation may leave the session open, and the
     * pool would then keep handing it out.
     */
    private boolean prepareToClose(boolean isUserLost) {
        if (isPostgresql && !locks.mayBeHeld() && hasLocks(Locks.POSTGRESQL_COUNT, false)) {
            synchronized (this) {
                locks.noteUnseen();
            }
        }
        boolean isKnown = locks.mayBeHeld();
        if (isKnown && !isUserDropped() && !isUserLost) {
            return false;
        }
        boolean isLost = isPostgresql ? isKnown : hasLocks(Locks.MYSQL_RELEASE_ALL, isKnown);
        if (isLost && isKnown) {
            // A session that had already ended has probably released its lock long before.
            reportLoss(wasAlive, "closing a connection whose user is revoked or can no longer be kept; "
                    + "the advisory lock is lost, if the connection held one; release locks within the secret's keep_limit");
        } else if (isLost) {
            reportLoss(true, "closing a connection on which the pool saw no GET_LOCK; the advisory lock is lost; "
                    + "keep a connection checked out while it holds a lock from a stored routine or from unwrap()");
        }
        return true;
    }

    private void reportLoss(boolean failsCheckout, String message) {
        if (failsCheckout) {
            loss.set(message);
        }
        LOG.error(message);
    }

    /** Most connections have no lock, so a failure of this query must not hold up the rotation. */
    private boolean hasLocks(String countQuery, boolean ifUnknown) {
        long start = System.nanoTime();
        try {
            return !"0".equals(queryValue(countQuery, COUNT_TIMEOUT_MS));
        } catch (SQLException e) {
            if (System.nanoTime() - start >= TimeUnit.MILLISECONDS.toNanos(COUNT_TIMEOUT_MS)) {
                LOG.warn("closing a retired connection that did not respond within {} ms; "
                        + "this releases any advisory lock that the pool has not seen", COUNT_TIMEOUT_MS);
            }
            return ifUnknown;
        }
    }

    /** The agent learns of an operator's revocation only when it next renews the lease, and never for a secret without a lease. */
    private boolean isUserDropped() {
        try {
            queryValue(locks.userTest(), CHECK_TIMEOUT_MS);
            wasAlive = true;
            return false;
        } catch (SQLException e) {
            boolean isDropped = SqlErrors.saysUserIsDropped(e);
            wasAlive |= isDropped;
            return isDropped;
        }
    }

    /** If the query fails, the locks count as held until the next check. */
    private void forgetReleasedLocks() {
        try {
            String digits = queryValue(locks.query(), CHECK_TIMEOUT_MS);
            synchronized (this) {
                locks.update(digits);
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

    private String queryValue(String sql, int timeoutMs) throws SQLException {
        int previousMs = connection.getNetworkTimeout();
        connection.setNetworkTimeout(Runnable::run, timeoutMs);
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
