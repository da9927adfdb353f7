package leasekeeper;

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.HikariPoolMXBean;
import com.zaxxer.hikari.SQLExceptionOverride;
import java.lang.reflect.Field;
import java.util.Properties;
import java.util.function.Consumer;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Checks and accesses the parts of HikariCP that differ between its releases, or that are not meant for applications. */
final class HikariSupport {
    private static final Logger LOG = LoggerFactory.getLogger(Leasekeeper.class);
    private static final String PACKAGE = "com.zaxxer.hikari.";

    private HikariSupport() {
    }

    /** Throws IllegalStateException if the HikariCP on the class path lacks something that every managed pool may need. */
    static void check() {
        try {
            HikariConfig.class.getMethod("setExceptionOverride", SQLExceptionOverride.class);
            // Releases without MUST_EVICT call the hook only for errors that break the connection.
            SQLExceptionOverride.Override.class.getField("MUST_EVICT");
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("leasekeeper-hikari needs HikariCP 6.2 or later; with Spring Boot 3.4 or older, "
                    + "set the property hikaricp.version to 6.3.3", e);
        }
        try {
            load("util.DriverDataSource").getConstructor(String.class, String.class, Properties.class, String.class, String.class);
            load("util.UtilityElf").getMethod("createInstance", String.class, Class.class, Object[].class);
            load("util.PropertyElf").getMethod("setTargetFromProperties", Object.class, Properties.class);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("this release of HikariCP lacks " + e.getMessage()
                    + "; upgrade leasekeeper-hikari, or use HikariCP 6.2 to 7.1", e);
        }
    }

    /** Returns a function that replaces the exception hook of a running pool, for which HikariCP has no public method. */
    static Consumer<HikariPoolMXBean> hookInstaller(SQLExceptionOverride hook) {
        Field field;
        try {
            field = load("pool.PoolBase").getDeclaredField("exceptionOverride");
            field.setAccessible(true);
        } catch (ReflectiveOperationException | RuntimeException e) {
            LOG.error("the pool's exceptionOverride was set after Leasekeeper.manage, and the library cannot add its own hook, "
                    + "so a revoked user is noticed only at the next login; set exceptionOverride or exceptionOverrideClassName "
                    + "before the call ({})", e.toString());
            return pool -> { };
        }
        return pool -> {
            try {
                field.set(pool, hook);
            } catch (IllegalAccessException e) {
                throw new IllegalStateException(e);
            }
        };
    }

    /** Returns whether a method of HikariCP is on the calling thread's stack. */
    static boolean isCalledFrom(String className, String methodName) {
        return StackWalker.getInstance().walk(frames -> frames.anyMatch(frame -> isIn(frame, className, methodName)));
    }

    /** Returns whether the caller is a starting pool. A pool that wraps another one calls through that pool's HikariDataSource. */
    static boolean isCalledByStartingPool() {
        return StackWalker.getInstance().walk(frames -> frames
                .takeWhile(frame -> !frame.getClassName().equals(HikariDataSource.class.getName()))
                .anyMatch(frame -> isIn(frame, "pool.HikariPool", "<init>")));
    }

    private static boolean isIn(StackWalker.StackFrame frame, String className, String methodName) {
        return frame.getClassName().equals(PACKAGE + className) && frame.getMethodName().equals(methodName);
    }

    static Class<?> load(String name) throws ClassNotFoundException {
        return Class.forName(PACKAGE + name, false, HikariConfig.class.getClassLoader());
    }
}
