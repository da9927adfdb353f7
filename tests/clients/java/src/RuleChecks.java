package leasekeeper;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import leasekeeper.SqlErrors.Failure;
import leasekeeper.Versions.Version;

/** Checks the rules that take too long in real time or need other servers, on a simulated clock. It throws if one is broken. */
public final class RuleChecks {
    private static final long HOUR_MS = 3_600_000;

    private final Versions versions;
    /** The second of each failed login and of each reject. */
    private final List<Long> failures = new ArrayList<>();
    private final List<Long> rejects = new ArrayList<>();
    private int failuresInARow;
    private int mostFailuresInARow;
    private long now;

    private RuleChecks() {
        this(0);
    }

    private RuleChecks(int lockoutLimit) {
        versions = new Versions("db", lockoutLimit);
    }

    public static void main(String[] args) throws IOException {
        new RuleChecks().leasedVersionIsRetriedOnTheSchedule();
        new RuleChecks().wrongPasswordIsRetriedSlowlyUntilMysqlHeals();
        new RuleChecks().previousPasswordIsRetriedWhileTheCurrentOneIsWrong();
        new RuleChecks().onlyUnprovenPasswordsTakeTurns();
        new RuleChecks(4).lockoutLimitStopsRetriesUntilANewVersion();
        new RuleChecks(2).earlyPasswordIsRetriedWithoutLockingTheAccount();
        new RuleChecks().wrongPasswordCausesNoPauseOnPostgresql();
        new RuleChecks().earlyPasswordIsRetriedWithoutLockingTheAccount();
        new RuleChecks().workingVersionIsRetriedWhileItsSuccessorIsRefused();
        errorsMatchTheSharedTable(Path.of(args[0]));
        errorsAreClassified();
        credentialsAreFoundInUrls();
        System.out.println("all checks passed");
    }

    private void leasedVersionIsRetriedOnTheSchedule() {
        versions.receive(new Credentials(1, "app", "one", true), now);
        run(20_000, Failure.WRONG_PASSWORD_MAY_LOCK, password -> false);
        expect(List.of(0L, 1L, 2L, 4L, 8L, 13L, 18L), failures);
        expect(failures, rejects);
    }

    private void wrongPasswordIsRetriedSlowlyUntilMysqlHeals() {
        receive(1, "one");
        run(HOUR_MS, Failure.WRONG_PASSWORD_MAY_LOCK, password -> false);
        expect(List.of(0L, 10L, 25L, 85L, 145L, 205L), failures.subList(0, 6));
        run(60_000, Failure.WRONG_PASSWORD_MAY_LOCK, "one"::equals);
        expect(true, versions.takeAcknowledgement());
    }

    private void previousPasswordIsRetriedWhileTheCurrentOneIsWrong() {
        receive(1, "one");
        run(1000, Failure.WRONG_PASSWORD_MAY_LOCK, "one"::equals);
        Version first = versions.working();
        receive(2, "two");
        run(HOUR_MS, Failure.WRONG_PASSWORD_MAY_LOCK, password -> false);
        run(60_000, Failure.WRONG_PASSWORD_MAY_LOCK, "one"::equals);
        expect(first, versions.choose(true));
    }

    private void onlyUnprovenPasswordsTakeTurns() {
        receive(1, "one");
        Version version = versions.current();
        expect(true, version.needsTurn(0));
        versions.recordSuccess(version, false, 0, 0);
        expect(true, version.needsTurn(0));
        versions.recordSuccess(version, true, 0, 0);
        expect(List.of(false, true), List.of(version.needsTurn(999), version.needsTurn(1000)));
        versions.recordFailure(version, Failure.WRONG_PASSWORD_MAY_LOCK, new SQLException("refused"), 20);
        versions.recordSuccess(version, true, 10, 30);
        expect(true, version.needsTurn(30));
        now = 50;
        versions.recordSuccess(version, true, 40, now);
        expect(false, version.needsTurn(now));
        receive(2, "two");
        expect(true, version.needsTurn(now));
    }

    private void lockoutLimitStopsRetriesUntilANewVersion() {
        receive(1, "one");
        run(HOUR_MS, Failure.WRONG_PASSWORD_MAY_LOCK, "two"::equals);
        expect(List.of(0L, 10L, 25L), failures);
        expect(true, rejects.size() >= HOUR_MS / 5000);
        receive(2, "two");
        run(100, Failure.WRONG_PASSWORD_MAY_LOCK, "two"::equals);
        expect(true, versions.working().needsTurn(now));
        expect(true, versions.takeAcknowledgement());
    }

    private void wrongPasswordCausesNoPauseOnPostgresql() {
        receive(1, "one");
        run(20_000, Failure.WRONG_PASSWORD, password -> false);
        expect(List.of(0L, 1L, 2L, 4L, 8L, 13L, 18L), failures);
    }

    private void earlyPasswordIsRetriedWithoutLockingTheAccount() {
        receive(1, "one");
        run(1000, Failure.WRONG_PASSWORD_MAY_LOCK, "one"::equals);
        receive(2, "two");
        run(HOUR_MS, Failure.WRONG_PASSWORD_MAY_LOCK, "one"::equals);
        expect(1, mostFailuresInARow);
        expect(false, versions.takeAcknowledgement());
        run(5100, Failure.WRONG_PASSWORD_MAY_LOCK, "two"::equals);
        expect(true, versions.takeAcknowledgement());
    }

    private void workingVersionIsRetriedWhileItsSuccessorIsRefused() {
        receive(1, "one");
        run(1000, Failure.REFUSED, "one"::equals);
        Version first = versions.working();
        receive(2, "two");
        logIn(first, Failure.REFUSED, password -> false);
        run(60_000, Failure.REFUSED, password -> false);
        expect(true, versions.choose(true) == null);
        run(5100, Failure.REFUSED, "one"::equals);
        expect(first, versions.choose(true));
    }

    private static void errorsMatchTheSharedTable(Path table) throws IOException {
        Map<String, List<String>> rows = new HashMap<>();
        for (int number = 1000; number < 10_000; number++) {
            rows.put(String.valueOf(number), List.of("other", "no"));
        }
        for (String line : Files.readAllLines(table)) {
            if (!line.isEmpty() && !line.startsWith("#")) {
                String[] fields = line.split(" +");
                rows.put(fields[0], List.of(fields[1], fields[2]));
            }
        }
        rows.forEach((code, row) -> {
            boolean isMysql = code.length() == 4;
            SQLException error = isMysql ? new SQLException("", "HY000", Integer.parseInt(code)) : new SQLException("", code);
            Map<String, Failure> failures = Map.of("password", isMysql ? Failure.WRONG_PASSWORD_MAY_LOCK : Failure.WRONG_PASSWORD,
                    "refused", Failure.REFUSED, "full", Failure.SERVER_FULL, "other", Failure.OTHER);
            expect(code + " " + failures.get(row.get(0)), code + " " + classify(error));
            if (!row.get(1).equals("-")) {
                expect(code + " " + row.get(1).startsWith("yes"), code + " " + SqlErrors.mayMeanRevoked(error));
            }
        });
    }

    private static void errorsAreClassified() {
        expect(Failure.REFUSED, classify(new SQLException("Initialization failed", "08000", new SQLException("", "HY000", 1820))));
        expect(Failure.WRONG_PASSWORD, classify(new SQLException("FATAL: SASL authentication failed", "08P01")));
        expect(Failure.REFUSED, classify(new SQLException("FATAL: no such user", "08P01")));
        expect(Failure.SERVER_FULL, classify(new SQLException("User 'alice' has exceeded a resource", "42000", 1226)));
        expect(Failure.SUSPECT, classify(new SQLException("Rolle alice existiert nicht")));
        expect(Failure.SUSPECT, classify(new SQLException("Giving up", "08001", new Exception("Access denied for user 'alice'@'h'"))));
        expect(Failure.SUSPECT, classify(new SQLException("Unable to load authentication plugin 'client_ed25519'.", "S1000")));
        expect(Failure.SUSPECT, classify(new SQLException("'alice'@'h' has a password in the old format", "HY000", 1275)));
        expect(Failure.OTHER, classify(new SQLException("Connection to alice:5432 refused.", "08001")));
        expect(Failure.OTHER, classify(new SQLException("database \"alice\" is not currently accepting connections", "55000")));
        expect(Failure.OTHER, classify(new SQLException("Giving up", "08001", new Exception("unknown host alice-db"))));
        expect(Failure.OTHER, classify(new SQLException("FATAL: no such database: alice", "08P01")));
        expect(Failure.OTHER, classify(new SQLException("Connection refused", "08001")));
    }

    private static void credentialsAreFoundInUrls() {
        for (String url : List.of("mysql://u:p@h/d", "mysql://u@h", "mysql://u:p;q@h", "mysql:replication://h,u:p@i/d",
                "mysql://(host=h,user=u)/d", "mysql://(host=h, PASSWORD = p)/d", "mysql://address=(host=h)(user=u)/d",
                "mysql://h/d?password1=p", "postgresql://u:p@h/d", "postgresql://h/d?a=b&user=u", "sqlserver://h;user=u")) {
            expect(url + " true", url + " " + UrlCredentials.areIn("jdbc:" + url));
        }
        for (String url : List.of("mysql://h/user", "mysql://(host=h,port=1)/d", "postgresql://h/d?ApplicationName=a@b",
                "postgresql://h/d?sslpassword=p", "mysql://h?trustCertificateKeyStorePassword=p@q", "oracle:thin:@//h/d",
                "sqlserver://h:1;applicationName=a@b")) {
            expect(url + " false", url + " " + UrlCredentials.areIn("jdbc:" + url));
        }
    }

    private static Failure classify(SQLException e) {
        return SqlErrors.classify(e, new Credentials(1, "alice", "secret", true));
    }

    private void receive(long version, String password) {
        versions.receive(new Credentials(version, "app", password, false), now);
    }

    /** Runs the tests that fall due, against a server that accepts some passwords and otherwise fails as given. */
    private void run(long durationMs, Failure failure, Predicate<String> accepts) {
        for (long end = now + durationMs; now < end; now += 100) {
            for (Version version = versions.dueForTest(now); version != null; version = versions.dueForTest(now)) {
                logIn(version, failure, accepts);
            }
            if ("denied".equals(versions.takeReject())) {
                rejects.add(now / 1000);
            }
        }
    }

    private void logIn(Version version, Failure failure, Predicate<String> accepts) {
        if (accepts.test(version.credentials().password())) {
            failuresInARow = 0;
            versions.recordSuccess(version, true, now, now);
        } else {
            failures.add(now / 1000);
            mostFailuresInARow = Math.max(mostFailuresInARow, ++failuresInARow);
            versions.recordFailure(version, failure, new SQLException("refused"), now);
        }
    }

    private static void expect(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
