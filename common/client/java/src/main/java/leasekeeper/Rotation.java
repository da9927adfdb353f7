package leasekeeper;

import com.zaxxer.hikari.HikariDataSource;
import com.zaxxer.hikari.HikariPoolMXBean;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Moves a pool from one version of a secret to the next: test the version with a login, use it for new connections, evict the
 * old connections, and acknowledge when the last one has closed. Queries do not pass through this class.
 *
 * <p>One thread follows the agent's stream and another does those steps. All mutable state is guarded by this object's lock, which
 * is never held during I/O.
 */
final class Rotation {
    private static final Logger LOG = LoggerFactory.getLogger(Leasekeeper.class);
    private static final long RETRY_MS = 1000;
    private static final long RECONNECT_MS = 250;
    private static final long POLL_MS = 50;

    private enum State { UNTESTED, ACCEPTED, REFUSED }

    /** A version, and the result of the last login with it. */
    private static final class Version {
        private final Credentials credentials;
        private State state = State.UNTESTED;
        private boolean acknowledged;
        private long nextTest = now();

        Version(Credentials credentials) {
            this.credentials = credentials;
        }
    }

    /** A physical connection. It counts as open from the moment its version is chosen, while {@code connection} is still null. */
    private static final class Session {
        private final Version version;
        private Connection connection;
        private long openedAt;

        Session(Version version) {
            this.version = version;
        }

        boolean isClosed() {
            try {
                return connection != null && connection.isClosed();
            } catch (SQLException e) {
                return true;
            }
        }
    }

    private final HikariDataSource pool;
    private final DataSource driver;
    private final Agent agent;
    private final List<Session> sessions = new ArrayList<>();
    /** The last version that the agent sent, and the version that the pool has switched to. */
    private Version newest;
    private Version active;
    private IOException agentError;
    private SQLException lastRefusal;
    private long switchedAt;
    /** When the pool was last told to evict for the active version; null if not yet. */
    private Long evictedAt;

    Rotation(HikariDataSource pool, DataSource driver, Agent agent) {
        this.pool = pool;
        this.driver = driver;
        this.agent = agent;
    }

    void start() {
        Thread watcher = startThread("watch", this::watch);
        startThread("rotate", () -> {
            try {
                maintain();
            } finally {
                watcher.interrupt();
            }
        });
    }

    /** Opens a connection for the pool. If the credentials are refused, waits for their replacement. */
    Connection connect() throws SQLException {
        // Half the timeout, so that the pool knows the cause by the time a caller gives up.
        long deadline = now() + pool.getConnectionTimeout() / 2;
        while (true) {
            try {
                return logIn(awaitSession(deadline));
            } catch (SQLException e) {
                if (!SqlErrors.isRefusal(e) || now() >= deadline || pool.isClosed()) {
                    throw e;
                }
            }
        }
    }

    /** Schedules a test login, because a query failed as if the user had been dropped. */
    synchronized void verify() {
        if (newest.state == State.ACCEPTED) {
            newest.state = State.UNTESTED;
            notifyAll();
        }
    }

    private synchronized Session awaitSession(long deadline) throws SQLException {
        while (true) {
            Version version = active != null && active.state != State.REFUSED ? active : newest;
            if (version != null && version.state != State.REFUSED) {
                return addSession(version);
            }
            long remaining = deadline - now();
            if (remaining <= 0 || pool.isClosed() || version == null && agentError instanceof Agent.ConfigurationException) {
                throw version != null ? lastRefusal : new SQLException("cannot get the secret " + agent.secret() + " from "
                        + agent.socket() + ": " + (agentError != null ? agentError.getMessage() : "it has no valid version"), "08001");
            }
            try {
                wait(Math.min(remaining, RETRY_MS));
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                throw new SQLException("interrupted while waiting for the secret " + agent.secret(), e);
            }
        }
    }

    private synchronized Session addSession(Version version) {
        Session session = new Session(version);
        sessions.add(session);
        return session;
    }

    private Connection logIn(Session session) throws SQLException {
        Credentials credentials = session.version.credentials;
        Connection connection = null;
        SQLException error = null;
        try {
            connection = driver.getConnection(credentials.username(), credentials.password());
            return connection;
        } catch (SQLException e) {
            error = SqlErrors.redact(e, credentials);
            throw error;
        } finally {
            recordLogin(session, connection, error);
        }
    }

    private synchronized void recordLogin(Session session, Connection connection, SQLException error) {
        Version version = session.version;
        session.connection = connection;
        session.openedAt = now();
        if (connection != null) {
            version.state = State.ACCEPTED;
        } else {
            sessions.remove(session);
        }
        if (error != null && SqlErrors.isRefusal(error)) {
            if (version.state != State.REFUSED) {
                LOG.warn("{}: the database refused {}: {}", agent.secret(), version.credentials, error.getMessage());
            }
            version.state = State.REFUSED;
            lastRefusal = error;
        }
        // A full server cannot test the new version until old connections make room.
        if (version == newest && version != active && (connection != null || error != null && SqlErrors.isServerFull(error))) {
            LOG.info("{}: new connections use {}", agent.secret(), version.credentials);
            active = version;
            switchedAt = now();
            evictedAt = null;
        }
        notifyAll();
    }

    private void watch() throws InterruptedException {
        while (true) {
            try {
                agent.watch(() -> setAgentError(null), this::receive);
            } catch (IOException e) {
                setAgentError(e);
                Thread.sleep(e instanceof Agent.ConfigurationException ? 5 * RETRY_MS : RECONNECT_MS);
            }
        }
    }

    private synchronized void setAgentError(IOException error) {
        if (error != null && agentError == null && !pool.isClosed()) {
            LOG.warn("{}: cannot watch {}, retrying: {}", agent.secret(), agent.socket(), error.getMessage());
        }
        agentError = error;
        notifyAll();
    }

    private synchronized void receive(Credentials credentials) {
        if (newest == null || !newest.credentials.equals(credentials)) {
            newest = new Version(credentials);
        }
        newest.acknowledged = false; // A restarted agent repeats the version, and may have lost the acknowledgement.
        notifyAll();
    }

    private void maintain() throws InterruptedException {
        while (!pool.isClosed()) {
            long pause;
            try {
                testNewest();
                pause = retireOldConnections() ? RETRY_MS : POLL_MS;
            } catch (IOException | RuntimeException e) {
                LOG.debug("{}: retrying after {}", agent.secret(), e.getClass().getName());
                Thread.sleep(RECONNECT_MS);
                continue;
            }
            synchronized (this) {
                pause = needsTest() ? Math.min(pause, newest.nextTest - now()) : pause;
                if (pause > 0) {
                    wait(pause);
                }
            }
        }
    }

    private synchronized boolean needsTest() {
        return newest != null && newest.state != State.ACCEPTED;
    }

    /** Rejects the newest version for as long as it is refused: the agent replaces a valid lease only after a second report. */
    private void testNewest() throws IOException {
        Session session;
        synchronized (this) {
            if (!needsTest() || now() < newest.nextTest) {
                return;
            }
            newest.nextTest = now() + RETRY_MS;
            session = addSession(newest);
        }
        try {
            logIn(session).close();
        } catch (SQLException e) {
            LOG.debug("{}: the test login with {} failed: {}", agent.secret(), session.version.credentials, e.getMessage());
            if (SqlErrors.isRefusal(e)) {
                agent.reject(session.version.credentials);
            }
        }
    }

    /** Evicts the connections of replaced versions, and acknowledges once they have closed. Returns whether they have. */
    private boolean retireOldConnections() throws IOException {
        HikariPoolMXBean control = pool.getHikariPoolMXBean();
        Version version;
        boolean drained;
        boolean evict;
        boolean acknowledge;
        synchronized (this) {
            sessions.removeIf(Session::isClosed);
            version = active;
            List<Session> old = sessions.stream().filter(session -> session.version != version).toList();
            drained = old.isEmpty();
            evict = version != null && control != null && old.stream().anyMatch(this::needsEviction);
            if (evict) {
                evictedAt = now();
            }
            acknowledge = drained && version != null && version.state == State.ACCEPTED && !version.acknowledged;
        }
        if (evict) {
            control.softEvictConnections(); // Closes idle connections now, and the others when they return.
        }
        if (acknowledge) {
            agent.acknowledge(version.credentials);
            synchronized (this) {
                version.acknowledged = true;
            }
        }
        return drained;
    }

    /**
     * An eviction misses a connection that the pool is still setting up, and the pool does not reveal which those are. It is
     * therefore repeated, at doubling intervals, while a connection that was new at the last eviction stays open.
     */
    private boolean needsEviction(Session session) {
        return session.connection != null && (evictedAt == null || session.openedAt > evictedAt - pool.getConnectionTimeout()
                && now() - evictedAt >= Math.max(RETRY_MS, evictedAt - switchedAt));
    }

    private interface Task {
        void run() throws InterruptedException;
    }

    private Thread startThread(String name, Task task) {
        Thread thread = new Thread(() -> {
            try {
                task.run();
            } catch (InterruptedException e) {
                LOG.debug("{}: the {} thread has stopped", agent.secret(), name);
            }
        }, "leasekeeper-" + agent.secret() + "-" + name);
        thread.setDaemon(true);
        thread.start();
        return thread;
    }

    private static long now() {
        return System.nanoTime() / 1_000_000;
    }
}
