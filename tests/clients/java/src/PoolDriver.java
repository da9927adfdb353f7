package example;

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import leasekeeper.Leasekeeper;

/** The driver of the conformance suite in tests/clients/pools. Its argument is the URL scheme for MySQL: mariadb or mysql. */
public final class PoolDriver {
    private final HikariDataSource pool;
    private final Map<String, Connection> transactions = new HashMap<>();
    private final List<Thread> workers = new ArrayList<>();
    private final AtomicLong commits = new AtomicLong();
    private final AtomicLong failures = new AtomicLong();
    private final AtomicReference<String> firstError = new AtomicReference<>("");
    private final boolean clearsWarnings;
    private final String schema; // If this is not null, each transaction begins with setSchema().
    private volatile boolean stopping;

    private PoolDriver(String mysqlScheme, String[] settings) {
        Map<String, String> keys = new HashMap<>();
        for (String setting : settings) {
            String[] parts = setting.split("=", 2);
            keys.put(parts[0], parts[1]);
        }
        clearsWarnings = keys.containsKey("clears_warnings");
        schema = keys.get("schema");
        HikariConfig config = new HikariConfig();
        config.setJdbcUrl(url(keys.get("server").equals("mysql") ? mysqlScheme : "postgresql", keys));
        config.setMaximumPoolSize(Integer.parseInt(keys.get("size")));
        config.setConnectionTimeout(60_000);
        config.setAutoCommit(false);
        pool = Leasekeeper.manage(config, keys.get("secret"), Path.of(keys.get("socket")), keys.get("consumer"),
                Integer.parseInt(keys.getOrDefault("lockout_limit", "0")));
    }

    public static void main(String[] args) throws IOException {
        PrintStream replies = System.out;
        System.setOut(System.err); // Logback writes to System.out, at debug level.
        Map<String, PoolDriver> pools = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            String[] rest = Arrays.copyOfRange(words, 2, words.length);
            try {
                String value = null;
                if (words[0].equals("open")) {
                    pools.put(words[1], new PoolDriver(args[0], rest));
                } else {
                    value = pools.get(words[1]).run(words[0], rest);
                }
                replies.println(value == null ? "ok" : "ok\t" + value);
            } catch (SQLException | InterruptedException | RuntimeException e) {
                replies.println("error\t" + describe(e));
            }
        }
    }

    private static String url(String scheme, Map<String, String> keys) {
        int count = Integer.parseInt(keys.getOrDefault("hosts", "1"));
        String hosts = String.join(",", Collections.nCopies(count, keys.get("host") + ":" + keys.get("port")));
        String address = hosts + "/" + keys.get("database") + switch (scheme) {
            case "postgresql" -> "?sslmode=disable";
            case "mysql" -> "?sslMode=DISABLED&allowPublicKeyRetrieval=true";
            default -> "?allowPublicKeyRetrieval=true";
        };
        if (keys.containsKey("url_user")) {
            address = scheme.equals("mysql") ? keys.get("url_user") + ":" + keys.get("url_password") + "@" + address
                    : address + "&user=" + keys.get("url_user") + "&password=" + keys.get("url_password");
        }
        return "jdbc:" + scheme + "://" + address;
    }

    private static String describe(Throwable e) {
        return e.toString().replaceAll("\\s+", " ") + (e.getCause() == null ? "" : " caused by " + describe(e.getCause()));
    }

    private String run(String verb, String[] args) throws SQLException, InterruptedException {
        switch (verb) {
            case "query" -> {
                return transaction(args[0]);
            }
            case "begin" -> {
                transactions.put(args[0], pool.getConnection());
                Commands.query(transactions.get(args[0]), "SELECT 1");
            }
            case "run" -> {
                Connection connection = transactions.get(args[0]);
                String value = Commands.query(connection, args[1]);
                if (clearsWarnings) {
                    connection.clearWarnings();
                }
                return value;
            }
            case "commit" -> {
                try (Connection connection = transactions.remove(args[0])) {
                    connection.commit();
                }
            }
            case "load" -> startLoad(Integer.parseInt(args[0]), Integer.parseInt(args[1]), args[2]);
            case "stop" -> {
                return stopLoad();
            }
            case "close" -> {
                stopping = true;
                workers.forEach(Thread::interrupt);
                pool.close(); // Aborts the connections that are in use.
                stopLoad();
            }
            default -> throw new IllegalArgumentException("unknown command " + verb);
        }
        return null;
    }

    private String transaction(String sql) throws SQLException {
        try (Connection connection = pool.getConnection()) {
            if (schema != null) {
                connection.setSchema(schema);
            }
            String value = Commands.query(connection, sql);
            connection.commit();
            return value;
        }
    }

    private void startLoad(int count, int pauseMs, String sql) {
        stopping = false;
        for (int i = 0; i < count; i++) {
            Thread worker = new Thread(() -> work(pauseMs, sql));
            worker.setDaemon(true);
            worker.start();
            workers.add(worker);
        }
    }

    private void work(int pauseMs, String sql) {
        while (!stopping) {
            try {
                transaction(sql);
                commits.incrementAndGet();
            } catch (SQLException | RuntimeException e) {
                failures.incrementAndGet();
                firstError.compareAndSet("", describe(e));
            }
            try {
                Thread.sleep(pauseMs);
            } catch (InterruptedException e) {
                return;
            }
        }
    }

    private String stopLoad() throws InterruptedException {
        stopping = true;
        for (Thread worker : workers) {
            worker.join();
        }
        workers.clear();
        return commits.getAndSet(0) + "\t" + failures.getAndSet(0) + "\t" + firstError.getAndSet("");
    }
}
