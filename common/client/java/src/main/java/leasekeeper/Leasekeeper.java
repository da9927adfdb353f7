package leasekeeper;

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.nio.file.Path;
import java.util.UUID;

/** Binds a HikariCP pool to a secret of leasekeeperd, so that no query fails when the credentials rotate. */
public final class Leasekeeper {
    private Leasekeeper() {
    }

    /**
     * Makes a pool log in with the secret's {@code username} (or {@code user}) and {@code password}. The agent's socket is
     * {@code LEASEKEEPER_SOCKET}, or {@code /run/leasekeeper/agent.sock}. The agent is first contacted when the pool starts,
     * at its first {@code getConnection()}. Closing the pool ends the binding.
     *
     * @param config a configuration, which is copied, or a {@code HikariDataSource} that has not started, which is returned
     * @param secret the name of a {@code secret} block in the agent's configuration
     * @return the pool
     */
    public static HikariDataSource manage(HikariConfig config, String secret) {
        return manage(config, secret, null, null);
    }

    /**
     * Like {@link #manage(HikariConfig, String)}, with explicit settings.
     *
     * @param config a configuration, or a {@code HikariDataSource} that has not started
     * @param secret the name of a {@code secret} block in the agent's configuration
     * @param socket the agent's socket, or null for the default
     * @param consumer a consumer ID that no other process uses, or null for a random one; if a running pool of the same secret
     *     already has it, this pool adds {@code .1}, {@code .2} and so on
     * @return the pool
     */
    public static HikariDataSource manage(HikariConfig config, String secret, Path socket, String consumer) {
        return manage(config, secret, socket, consumer, 0);
    }

    /**
     * Like {@link #manage(HikariConfig, String, Path, String)}, for a MySQL account that locks after failed logins.
     *
     * @param config a configuration, or a {@code HikariDataSource} that has not started
     * @param secret the name of a {@code secret} block in the agent's configuration
     * @param socket the agent's socket, or null for the default
     * @param consumer a consumer ID, or null for a random one
     * @param lockoutLimit the number of failed logins that locks the account; if the secret has no lease, the pool stops one short
     *     of it and waits for a new version; with 0 the pool never stops retrying
     * @return the pool
     */
    public static HikariDataSource manage(HikariConfig config, String secret, Path socket, String consumer, int lockoutLimit) {
        if (lockoutLimit < 0) {
            throw new IllegalArgumentException(
                    "lockoutLimit is negative; use the number of failed logins that locks the account, or 0");
        }
        Agent agent = new Agent(socket != null ? socket : defaultSocket(), secret,
                consumer != null ? consumer : "java-" + UUID.randomUUID());
        HikariSupport.check();
        HikariDataSource pool;
        if (config instanceof HikariDataSource given) {
            pool = given;
        } else {
            pool = new HikariDataSource();
            config.copyStateTo(pool);
        }
        if (pool.getHikariPoolMXBean() != null || pool.isClosed()) {
            throw new IllegalStateException("the pool has already started; pass a HikariConfig or a new HikariDataSource()");
        }
        if (pool.getDataSource() instanceof RotatingDataSource) {
            throw new IllegalStateException("the pool is already bound to a secret");
        }
        RotatingDataSource source = new RotatingDataSource(pool, agent, lockoutLimit);
        pool.setDataSource(source);
        pool.setExceptionOverride(source.exceptionHook());
        return pool;
    }

    private static Path defaultSocket() {
        String path = System.getenv("LEASEKEEPER_SOCKET");
        return Path.of(path == null || path.isEmpty() ? "/run/leasekeeper/agent.sock" : path);
    }
}
