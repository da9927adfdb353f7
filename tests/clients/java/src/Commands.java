package example;

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicLong;
import leasekeeper.Leasekeeper;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;

/** Runs one command per input line (a verb, a pool's name and arguments, separated by tabs) and prints one line for each. */
public final class Commands {
    private final Map<String, HikariDataSource> pools = new HashMap<>();
    private final List<Thread> workers = new ArrayList<>();
    private final AtomicLong commits = new AtomicLong();
    private final AtomicLong failures = new AtomicLong();
    private volatile boolean stopping;
    private Connection held;

    private Commands() {
    }

    public static void main(String[] args) throws IOException {
        PrintStream replies = System.out;
        System.setOut(System.err); // for the logs
        ((Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME)).setLevel(Level.valueOf(System.getProperty("level", "DEBUG")));
        Commands commands = new Commands();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split("\t");
            try {
                replies.println("ok " + commands.run(words[0], words[1], Arrays.copyOfRange(words, 2, words.length)));
            } catch (SQLException | InterruptedException | RuntimeException | Error e) {
                e.printStackTrace();
                replies.println("error " + (e + " caused by " + e.getCause()).replace('\n', ' '));
            }
        }
    }

    private Object run(String verb, String name, String[] args) throws SQLException, InterruptedException {
        HikariDataSource pool = pools.get(name);
        switch (verb) {
            case "manage" -> pools.put(name, Leasekeeper.manage(config(args, 2), args[0], Path.of(args[1]), null));
            case "manage-as" -> pools.put(name, Leasekeeper.manage(config(args, 1), "db", null, args[0]));
            case "manage-again" -> Leasekeeper.manage(pool, "db");
            case "set-hook" -> pool.setExceptionOverrideClassName(args[0]);
            case "plain" -> pools.put(name, new HikariDataSource(config(args, 0)));
            case "copy" -> pools.put(name, copy(pools.get(args[0]), args));
            case "wrap" -> {
                HikariDataSource outer = new HikariDataSource();
                outer.setDataSource(pools.get(args[0]));
                outer.setMaximumPoolSize(1);
                pools.put(name, outer);
            }
            case "query-with" -> {
                try (Connection connection = pool.getConnection();
                        PreparedStatement statement = connection.prepareStatement(args[0])) {
                    statement.setString(1, args[1]);
                    ResultSet rows = statement.executeQuery();
                    return rows.next() ? rows.getString(1) : "";
                }
            }
            case "spring" -> pools.put(name, SpringApplication.run(Application.class, args).getBean(HikariDataSource.class));
            case "close" -> pool.close();
            case "load" -> startLoad(pool, Integer.parseInt(args[0]), Integer.parseInt(args[1]), args[2]);
            case "begin" -> {
                held = pool.getConnection();
                held.setAutoCommit(false);
                return query(held, args[0]);
            }
            case "commit" -> {
                held.commit();
                held.close();
            }
            case "query" -> {
                try (Connection connection = pool.getConnection()) {
                    return query(connection, args[0]);
                }
            }
            case "stop" -> {
                return stopLoad();
            }
            case "describe" -> {
                return pool + " " + pool.getDataSource() + " " + pool.getPassword() + " size=" + pool.getMaximumPoolSize();
            }
            case "threads" -> {
                return Thread.getAllStackTraces().keySet().stream().filter(t -> t.getName().startsWith("leasekeeper-")).count();
            }
            default -> throw new IllegalArgumentException("unknown command " + verb);
        }
        return "";
    }

    /** The arguments are the original's name, the copy's user, password and initializationFailTimeout, and "detach" or "keep". */
    private static HikariDataSource copy(HikariDataSource original, String[] args) {
        HikariConfig config = new HikariConfig();
        original.copyStateTo(config);
        config.setUsername(args[1]);
        config.setPassword(args[2]);
        config.setInitializationFailTimeout(Long.parseLong(args[3]));
        if (args[4].equals("detach")) {
            config.setDataSource(null);
        }
        return new HikariDataSource(config);
    }

    private static HikariConfig config(String[] args, int first) {
        Properties properties = new Properties();
        for (String setting : Arrays.copyOfRange(args, first, args.length)) {
            String[] parts = setting.split("=", 2);
            properties.setProperty(parts[0], parts[1]);
        }
        return new HikariConfig(properties);
    }

    static String query(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            if (!statement.execute(sql)) {
                return "";
            }
            ResultSet rows = statement.getResultSet();
            return rows.next() ? rows.getString(1) : "";
        }
    }

    private void startLoad(HikariDataSource pool, int threads, int pauseMs, String sql) {
        stopping = false;
        for (int i = 0; i < threads; i++) {
            Thread worker = new Thread(() -> {
                while (!stopping) {
                    transaction(pool, pauseMs, sql);
                }
            });
            worker.setDaemon(true);
            worker.start();
            workers.add(worker);
        }
    }

    /** The pause keeps the transaction open, so that a rotation always meets some. */
    private void transaction(HikariDataSource pool, int pauseMs, String sql) {
        try (Connection connection = pool.getConnection()) {
            connection.setAutoCommit(false);
            if (pauseMs > 0) {
                query(connection, "SELECT 1");
                Thread.sleep(pauseMs);
            }
            query(connection, sql);
            connection.commit();
            commits.incrementAndGet();
        } catch (SQLException | InterruptedException e) {
            if (failures.incrementAndGet() <= 10) {
                e.printStackTrace();
            }
        }
    }

    private String stopLoad() throws InterruptedException {
        stopping = true;
        for (Thread worker : workers) {
            worker.join();
        }
        workers.clear();
        return commits.getAndSet(0) + " " + failures.getAndSet(0);
    }
}
