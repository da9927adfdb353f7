package leasekeeper;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The advisory locks that one connection may hold, judging by its statements. This class does no I/O and is not thread-safe. */
final class Locks {
    private static final String WORD = "_lock";
    /** A connection is checked after this many new names, so that they do not pile up. */
    private static final int BATCH = 64;
    private static final int FLAGS = Pattern.CASE_INSENSITIVE | Pattern.DOTALL;
    private static final Pattern POSTGRESQL_CALL = Pattern.compile("pg_(?:try_)?advisory_lock", FLAGS);
    private static final String POSTGRESQL_TEST =
            "(SELECT LEAST(COUNT(*), 1) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())";

    static final String POSTGRESQL_COUNT = "SELECT " + POSTGRESQL_TEST;
    /** MySQL can count a session's locks only by releasing them. */
    static final String MYSQL_RELEASE_ALL = "SELECT RELEASE_ALL_LOCKS()";

    // MySQL cannot list a session's locks, so each name is evaluated again. That is safe only for constants and these functions.
    private static final String CONSTANT = "'(?:[^'\\\\]++|'')*+'|\"[^\"\\\\]*+\"|\\d+\\b|\\?";
    private static final String FUNCTION = "(?:concat|concat_ws|database|left|lower|md5|sha1|sha2)\\(";
    private static final String INNER_CALL = FUNCTION + "(?:" + CONSTANT + "|database\\(\\)|[\\s,])*+\\)";
    private static final String NAME = CONSTANT + "|" + FUNCTION + "(?:" + CONSTANT + "|" + INNER_CALL + "|[\\s,])*+\\)";
    private static final String SKIPPED =
            "'(?:[^'\\\\]++|\\\\.)*+'|\"(?:[^\"\\\\]++|\\\\.)*+\"|`[^`]*+`|/\\*[^!].*?\\*/|(?:--\\s|#)[^\\n]*+";
    private static final Pattern MYSQL_TOKEN = Pattern.compile(
            SKIPPED + "|\\?|\\b(?<verb>get|release)_lock\\s*\\((?=\\s*(?<name>" + NAME + ")\\s*[,)]|)", FLAGS);
    private static final Pattern MYSQL_SKIPPED = Pattern.compile(SKIPPED, FLAGS);
    private static final Pattern PARENTHESES = Pattern.compile("\\([^()]*+\\)");
    /** This matches a statement without its strings, comments and parentheses. The excluded clauses can hide the result of a call. */
    private static final Pattern RETURNS_EACH_RESULT = Pattern.compile("\\s*select\\s+get_lock(?:\\s+as\\s+\\w*)?\\s*"
            + "(?:\\bfrom\\b(?!.*\\b(?:except|group|having|intersect|into|limit|offset|order)\\b)[^;]*+)?[\\s;]*", FLAGS);

    private final boolean isPostgresql;
    /** SQL expressions that give 1 while a lock is held, and otherwise 0. */
    private final Set<String> tests = new LinkedHashSet<>();
    /** The calls of GET_LOCK whose name is unknown, less such calls of RELEASE_LOCK. */
    private int unnamed;
    private int limit = BATCH;

    Locks(boolean isPostgresql) {
        this.isPostgresql = isPostgresql;
    }

    /** A cheap test that nearly every statement fails. */
    static boolean areMentionedIn(String sql) {
        for (int at = sql.indexOf('_'); at >= 0; at = sql.indexOf('_', at + 1)) {
            if (sql.regionMatches(true, at, WORD, 0, WORD.length())) {
                return true;
            }
        }
        return false;
    }

    /**
     * Records the locks that a statement asks for. The parameters are numbered from 1, as in JDBC. The server cannot be asked about
     * a lock whose name is unknown, so only the statement's rows show a refusal. Returns whether the caller should look for one.
     */
    boolean note(String sql, Map<Integer, Object> parameters) {
        if (isPostgresql) {
            if (POSTGRESQL_CALL.matcher(sql).find()) {
                tests.add(POSTGRESQL_TEST);
            }
            return false;
        }
        boolean hadUnnamed = unnamed > 0;
        int position = 1;
        for (Matcher token = MYSQL_TOKEN.matcher(sql); token.find();) {
            if (token.group().equals("?")) {
                position++;
            } else if (token.group("verb") != null) {
                boolean takes = token.group("verb").equalsIgnoreCase("get");
                String name = token.group("name") == null ? null : bind(token.group("name"), parameters, position);
                if (name == null) {
                    unnamed = Math.max(0, unnamed + (takes ? 1 : -1));
                } else if (takes) {
                    tests.add("IS_USED_LOCK(" + name + ") <=> CONNECTION_ID()");
                }
            }
        }
        // Beside another such lock, a refused call stays counted, because the program may still call RELEASE_LOCK for it.
        return !hadUnnamed && unnamed > 0 && returnsEachResult(sql);
    }

    /** Returns whether a statement has one GET_LOCK, and returns nothing but a row for each of its calls. */
    private static boolean returnsEachResult(String sql) {
        String text = MYSQL_SKIPPED.matcher(sql).replaceAll(" ").toLowerCase(Locale.ROOT);
        if (text.indexOf("get_lock") != text.lastIndexOf("get_lock")) {
            return false;
        }
        while (PARENTHESES.matcher(text).find()) {
            text = PARENTHESES.matcher(text).replaceAll(" ");
        }
        return RETURNS_EACH_RESULT.matcher(text).matches();
    }

    /** Records that PostgreSQL has reported a lock that no statement has shown. */
    void noteUnseen() {
        tests.add(POSTGRESQL_TEST);
    }

    /** Records that no row of the last statement, for which {@link #note} returned true, has reported a success. */
    void noteRefusal() {
        unnamed = 0;
    }

    /** Returns a lock's name with literals for its placeholders, or null if a value is neither a string nor an integer. */
    private static String bind(String name, Map<Integer, Object> parameters, int firstPosition) {
        StringBuilder bound = new StringBuilder();
        Matcher token = MYSQL_TOKEN.matcher(name);
        int position = firstPosition;
        while (token.find()) {
            if (token.group().equals("?")) {
                Object value = parameters.get(position++);
                if (!(value instanceof String || value instanceof Integer || value instanceof Long)) {
                    return null;
                }
                String hex = HexFormat.of().formatHex(value.toString().getBytes(StandardCharsets.UTF_8));
                token.appendReplacement(bound, "CONVERT(x'" + hex + "' USING utf8mb4)");
            }
        }
        return token.appendTail(bound).toString();
    }

    boolean mayBeHeld() {
        return canBeChecked() || unnamed > 0;
    }

    boolean canBeChecked() {
        return !tests.isEmpty();
    }

    boolean havePiledUp() {
        return tests.size() >= limit;
    }

    /** Returns a query whose only value is the argument of {@link #update}. */
    String query() {
        return "SELECT CONCAT(" + String.join(", ", tests) + ")";
    }

    /** Returns a statement that needs no privilege, and fails in the session of a dropped user. */
    String userTest() {
        return isPostgresql ? "SELECT session_user" : "SHOW GRANTS";
    }

    /** Forgets the locks that the connection no longer holds. */
    void update(String digits) {
        List<String> asked = new ArrayList<>(tests);
        for (int i = 0; i < asked.size(); i++) {
            if (digits.charAt(i) == '0') {
                tests.remove(asked.get(i));
            }
        }
        limit = tests.size() + BATCH;
    }
}
