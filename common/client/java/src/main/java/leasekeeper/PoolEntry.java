package leasekeeper;

import com.zaxxer.hikari.HikariPoolMXBean;
import com.zaxxer.hikari.pool.HikariPool;
import com.zaxxer.hikari.util.ConcurrentBag;
import com.zaxxer.hikari.util.ConcurrentBag.IConcurrentBagEntry;
import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.List;
import org.slf4j.LoggerFactory;

/** One connection's place in a pool. HikariCP's public methods can only evict all connections, including those that hold a lock. */
record PoolEntry(HikariPoolMXBean pool, ConcurrentBag<IConcurrentBagEntry> bag, IConcurrentBagEntry entry) {
    private record Members(Field bag, Field connection, Method evict) {
    }

    private interface Access<T> {
        T get() throws ReflectiveOperationException;
    }

    private static final Members MEMBERS = findMembers();

    private static Members findMembers() {
        try {
            Class<?> type = HikariSupport.load("pool.PoolEntry");
            return new Members(open(HikariPool.class.getDeclaredField("connectionBag")), open(type.getDeclaredField("connection")),
                    open(HikariPool.class.getDeclaredMethod("softEvictConnection", type, String.class, boolean.class)));
        } catch (ReflectiveOperationException | RuntimeException e) {
            LoggerFactory.getLogger(Leasekeeper.class).warn("a rotation releases the advisory locks of connections that are not "
                    + "checked out; on the module path, add --add-opens com.zaxxer.hikari/com.zaxxer.hikari.pool=leasekeeper.hikari "
                    + "({})", e.toString());
            return null;
        }
    }

    private static <T extends AccessibleObject> T open(T member) {
        member.setAccessible(true);
        return member;
    }

    private static <T> T access(Access<T> access) {
        try {
            return access.get();
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    /** Closes idle connections now, and the others when they return. A connection that holds a lock stays until it is released. */
    static void evictAll(HikariPoolMXBean pool) {
        if (MEMBERS == null) {
            pool.softEvictConnections();
            return;
        }
        for (PoolEntry each : list(pool)) {
            GuardedConnection guard = GuardedConnection.of(access(() -> MEMBERS.connection.get(each.entry)));
            if (guard == null) {
                each.evict();
            } else {
                guard.retire(each);
            }
        }
    }

    @SuppressWarnings("unchecked")
    private static List<PoolEntry> list(HikariPoolMXBean pool) {
        var bag = (ConcurrentBag<IConcurrentBagEntry>) access(() -> MEMBERS.bag.get(pool));
        return bag.values().stream().map(entry -> new PoolEntry(pool, bag, entry)).toList();
    }

    /** Closes the connection now if it is idle, and otherwise when it returns. */
    void evict() {
        access(() -> MEMBERS.evict.invoke(pool, entry, "(the secret has rotated)", false));
    }

    /** If the connection is idle, starts an action during which nobody can check it out. It has a thread, because it can hang. */
    void ifIdle(Runnable action) {
        if (!bag.reserve(entry)) {
            return;
        }
        Thread thread = new Thread(() -> {
            try {
                action.run();
            } finally {
                bag.unreserve(entry);
            }
        }, "leasekeeper-check");
        thread.setDaemon(true);
        try {
            thread.start();
        } catch (OutOfMemoryError e) { // The process has too many threads.
            bag.unreserve(entry);
            throw e;
        }
    }
}
