package leasekeeper;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import leasekeeper.SqlErrors.Failure;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * Decides which version of a secret may log in, when it is tested, and what the agent is told about it (the pool rules of
 * docs/PROTOCOL.md). It reads no clock and does no I/O except logging. Times are in milliseconds, and the caller holds a lock.
 */
final class Versions {
    private static final Logger LOG = LoggerFactory.getLogger(Leasekeeper.class);
    private static final long[] RETRY_MS = {1000, 1000, 2000, 4000, 5000};
    private static final long VERIFY_MS = 1000;
    private static final long FIRST_PASSWORD_RETRY_MS = 10_000;
    private static final long LATER_PASSWORD_RETRY_MS = 60_000;
    private static final int MAX_WRONG_PASSWORDS = 3;

    /** A version, and what its logins have shown. */
    static final class Version {
        private final Credentials credentials;
        private final long sequence;
        /** The last refusal, until a login succeeds. */
        private SQLException refusal;
        private Failure lastFailure;
        /** Whether a test is pending although the version works. */
        private boolean needsVerification;
        private int retries;
        private long nextTest;
        /** Only for a version without a lease: its wrong passwords since the user last logged in, and the resulting pause. */
        private int wrongPasswords;
        private boolean mayLock;
        private long nextLogin;

        private Version(Credentials credentials, long sequence, long now) {
            this.credentials = credentials;
            this.sequence = sequence;
            nextTest = now;
            nextLogin = now;
        }

        Credentials credentials() {
            return credentials;
        }

        boolean isOlderThan(Version other) {
            return other != null && sequence < other.sequence;
        }
    }

    private final String secret;
    /** The wrong passwords of each user name since its last login, as the server counts them. */
    private final Map<String, Integer> wrongPasswords = new HashMap<>();
    /** The last version that the agent sent, and the newest version that has logged in. */
    private Version current;
    private Version working;
    private boolean acknowledged;
    private String pendingReject;
    private boolean needsRoom;

    Versions(String secret) {
        this.secret = secret;
    }

    Version current() {
        return current;
    }

    Version working() {
        return working;
    }

    void receive(Credentials credentials, long now) {
        acknowledged = false; // A restarted agent repeats the version, and may have lost the acknowledgement.
        if (current != null && current.credentials.equals(credentials)) {
            return;
        }
        current = new Version(credentials, current == null ? 0 : current.sequence + 1, now);
        pendingReject = null;
        if (!credentials.isComplete()) {
            LOG.warn("{}: cannot use {}: the secret needs the fields username (or user) and password", secret, credentials);
        }
    }

    /**
     * Returns the version for a new connection, or null if the caller must wait. Only tests retry a refused version. On a full
     * server the current version goes first, because the pool would otherwise refill every free slot with the working one.
     */
    Version choose(boolean mayTryAhead) {
        boolean tryAhead = mayTryAhead && isUsable(current) && current.lastFailure == Failure.SERVER_FULL;
        if (isUsable(working) && !tryAhead) {
            return working;
        }
        return isUsable(current) ? current : null;
    }

    /** Returns the error that explains why there is no version to choose, or null if the database has refused none. */
    SQLException refusal() {
        if (current != null && current.refusal != null) {
            return current.refusal;
        }
        return working != null && !isUsable(current) ? working.refusal : null;
    }

    /** Schedules a test, because a statement failed as if the user had been dropped. Returns whether that is news. */
    boolean verify() {
        if (current != working || current.needsVerification || current.refusal != null) {
            return false;
        }
        current.needsVerification = true;
        return true;
    }

    /** Returns a version whose test is due, or null. If a login could lock the account, only the reject is repeated. */
    Version dueForTest(long now) {
        for (Version version : awaitingTest()) {
            if (now < version.nextTest) {
                continue;
            }
            boolean stopped = version.mayLock && isAtLimit(version);
            if (!stopped && now >= version.nextLogin) {
                return version;
            }
            scheduleRetry(version, now);
            if (!stopped) {
                version.nextTest = Math.min(version.nextTest, version.nextLogin);
            }
            reject(version, "denied");
        }
        return null;
    }

    /** Returns the time until the next test, up to a limit. */
    long untilNextTest(long now, long limit) {
        return awaitingTest().stream().mapToLong(version -> version.nextTest - now).reduce(limit, Math::min);
    }

    private List<Version> awaitingTest() {
        List<Version> result = new ArrayList<>();
        if (working != null && working != current) {
            // The same account with a newer password gets the few attempts that there are.
            boolean superseded = working.wrongPasswords > 0 && isSameUser(working, current) && current.credentials.isComplete();
            if (working.needsVerification || working.refusal != null && !isUsable(current) && !superseded) {
                result.add(working);
            }
        }
        if (current != null && current.credentials.isComplete()
                && (current != working || current.refusal != null || current.needsVerification)) {
            result.add(current);
        }
        return result;
    }

    void recordSuccess(Version version, long now) {
        if (version.needsVerification) {
            reject(version, "suspect");
            version.nextTest = now + VERIFY_MS;
        } else if (version.retries > 0) {
            version.nextTest = now;
        }
        if (version == current && version.refusal != null) {
            pendingReject = null;
        }
        version.refusal = null;
        version.lastFailure = null;
        version.needsVerification = false;
        version.retries = 0;
        wrongPasswords.remove(version.credentials.username());
        for (Version other : new Version[] {version, working, current}) {
            if (isSameUser(version, other)) {
                other.wrongPasswords = 0;
                other.nextLogin = now;
            }
        }
        if (working == null || working.isOlderThan(version)) {
            LOG.info("{}: new connections use {}", secret, version.credentials);
            working = version;
            needsRoom = false;
        }
    }

    /** The error must already be redacted. */
    void recordFailure(Version version, Failure failure, SQLException error, long now) {
        // Logins that fail together count as one step of the schedule.
        if (version.retries == 0 || now >= version.nextTest) {
            scheduleRetry(version, now);
            needsRoom |= failure == Failure.SERVER_FULL && working != null && working.isOlderThan(version);
        }
        if (failure.isRefusal()) {
            recordRefusal(version, failure, error, now);
        } else if (version != working && failure != version.lastFailure) {
            LOG.warn("{}: cannot log in with {}, retrying: {}", secret, version.credentials, error.getMessage());
        }
        if (failure == Failure.SUSPECT) {
            reject(version, "suspect");
        }
        version.lastFailure = failure;
    }

    private void recordRefusal(Version version, Failure failure, SQLException error, long now) {
        boolean isFirst = version.refusal == null;
        if (isFirst) {
            LOG.warn("{}: the database refused {}: {}", secret, version.credentials, error.getMessage());
        }
        version.refusal = error;
        version.needsVerification = false;
        reject(version, "denied");
        if (version == current) {
            acknowledged = false; // If the version works later, another acknowledgement withdraws the reject.
        }
        if (failure.isWrongPassword() && !version.credentials.leased()) {
            countWrongPassword(version, failure == Failure.WRONG_PASSWORD_MAY_LOCK, now);
        }
        if (isFirst && version == working && version != current && !isAtLimit(current)) {
            current.nextTest = now;
            current.nextLogin = now;
        }
    }

    private void countWrongPassword(Version version, boolean mayLock, long now) {
        wrongPasswords.merge(version.credentials.username(), 1, Integer::sum);
        version.wrongPasswords++;
        version.mayLock = mayLock;
        boolean atLimit = isAtLimit(version);
        version.nextLogin = now + (version.wrongPasswords > 1 || atLimit ? LATER_PASSWORD_RETRY_MS : FIRST_PASSWORD_RETRY_MS);
        if (isUsable(working) && isSameUser(version, working)) {
            // A login with the previous password resets the server's count.
            working.needsVerification = true;
            working.nextTest = now;
        } else if (mayLock && atLimit) {
            LOG.error("{}: {} is not tried again, because more wrong passwords could lock the account; "
                    + "correct the secret, or correct the database's password and restart the program", secret, version.credentials);
        }
    }

    /** Returns the reason with which the current version must be rejected, or null. The caller takes over the duty. */
    String takeReject() {
        String reason = pendingReject;
        pendingReject = null;
        return reason;
    }

    /** Returns whether the current version must be acknowledged. Call it only if no older connection is open. */
    boolean takeAcknowledgement() {
        boolean due = !acknowledged && current == working && isUsable(current);
        acknowledged |= due;
        return due;
    }

    void acknowledgementFailed() {
        acknowledged = false;
    }

    /** Returns whether connections must be closed, because the server had no room for the current version's test. */
    boolean takeNeedForRoom() {
        boolean result = needsRoom;
        needsRoom = false;
        return result;
    }

    private void reject(Version version, String reason) {
        if (version == current && !"denied".equals(pendingReject)) {
            pendingReject = reason;
        }
    }

    private boolean isAtLimit(Version version) {
        return version.wrongPasswords > 0 && wrongPasswords.getOrDefault(version.credentials.username(), 0) >= MAX_WRONG_PASSWORDS;
    }

    private static void scheduleRetry(Version version, long now) {
        version.nextTest = now + RETRY_MS[Math.min(version.retries, RETRY_MS.length - 1)];
        version.retries = Math.min(version.retries + 1, RETRY_MS.length);
    }

    private static boolean isUsable(Version version) {
        return version != null && version.credentials.isComplete() && version.refusal == null;
    }

    private static boolean isSameUser(Version version, Version other) {
        return other != null && version.credentials.username().equals(other.credentials.username());
    }
}
