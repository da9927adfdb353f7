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
    private static final long[] WRONG_PASSWORD_PAUSE_MS = {10_000, 15_000, 60_000};
    private static final long PROOF_MS = 1000;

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
        /** Whether the password has counted towards a lockout since the user last logged in, and the end of the resulting pause. */
        private boolean wasWrong;
        private long nextLogin;
        private long provenUntil = Long.MIN_VALUE;
        private long refusedAt = Long.MIN_VALUE;

        private Version(Credentials credentials, long sequence, long now) {
            this.credentials = credentials;
            this.sequence = sequence;
            nextTest = now;
            nextLogin = now;
        }

        Credentials credentials() {
            return credentials;
        }

        /**
         * Unproven passwords log in one at a time, so that an outdated one costs its account only one failure. A password can be
         * proven only on PostgreSQL, which does not lock accounts.
         */
        boolean needsTurn(long now) {
            return !credentials.leased() && now >= provenUntil;
        }

        boolean isOlderThan(Version other) {
            return other != null && sequence < other.sequence;
        }
    }

    private final String secret;
    private final int lockoutLimit;
    /** The wrong passwords of each user name since its last login, as the server counts them. */
    private final Map<String, Integer> wrongPasswords = new HashMap<>();
    /** The last version that the agent sent, and the newest version that has logged in. */
    private Version current;
    private Version working;
    private boolean acknowledged;
    private String pendingReject;
    private boolean needsRoom;

    Versions(String secret, int lockoutLimit) {
        this.secret = secret;
        this.lockoutLimit = lockoutLimit;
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
        if (current != null) {
            current.provenUntil = now;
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
            boolean stopped = isAtLimit(version);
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
            // If the attempts are limited, the newer password of an account gets them all.
            boolean superseded = lockoutLimit > 0 && working.wasWrong
                    && isSameUser(working, current) && current.credentials.isComplete();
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

    void recordSuccess(Version version, boolean isPostgresql, long startedAt, long now) {
        // A login that began before the last refusal may have been accepted just before the password changed.
        if (isPostgresql && startedAt > version.refusedAt && lockoutLimit == 0) {
            version.provenUntil = now + PROOF_MS;
        }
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
                other.wasWrong = false;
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
        version.refusedAt = now;
        version.provenUntil = now;
        version.needsVerification = false;
        reject(version, "denied");
        if (version == current) {
            acknowledged = false; // If the version works later, another acknowledgement withdraws the reject.
        }
        if (failure == Failure.WRONG_PASSWORD_MAY_LOCK && !version.credentials.leased()) {
            countWrongPassword(version, now);
        }
        if (isFirst && version == working && version != current) {
            current.nextTest = now;
            current.nextLogin = now;
        }
    }

    private void countWrongPassword(Version version, long now) {
        int count = wrongPasswords.merge(version.credentials.username(), 1, Integer::sum);
        version.wasWrong = true;
        version.nextLogin = now + WRONG_PASSWORD_PAUSE_MS[Math.min(count, WRONG_PASSWORD_PAUSE_MS.length) - 1];
        if (isUsable(working) && isSameUser(version, working)) {
            // A login with the previous password resets the server's count.
            working.needsVerification = true;
            working.nextTest = now;
        } else if (isAtLimit(version)) {
            LOG.error("{}: another failed login with {} would reach lockoutLimit; waiting for a new version; "
                    + "correct the secret, or repair the account and restart the program", secret, version.credentials);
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
        boolean mayBeWrong = version.wasWrong || version != current && version.refusal != null;
        return mayBeWrong && lockoutLimit > 0 && wrongPasswords.getOrDefault(version.credentials.username(), 0) + 1 >= lockoutLimit;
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
