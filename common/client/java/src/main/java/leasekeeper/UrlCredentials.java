package leasekeeper;

import java.util.regex.Pattern;
import javax.sql.DataSource;

/** Finds a user name or password in a JDBC URL. Drivers prefer those to the ones that are passed with a login. */
final class UrlCredentials {
    /** {@code ?user=}, {@code ;user=}, {@code (host=h,user=u)}, {@code address=(user=u)} and {@code user:password@host}. */
    private static final Pattern FORMS = Pattern.compile(
            "[?&;(,]\\s*(user|password1?)\\s*=|^[^/]*//[^/?#;]*@|^[^/]*mysql[^/]*//[^/?#]*@", Pattern.CASE_INSENSITIVE);

    private UrlCredentials() {
    }

    static boolean areIn(String url) {
        return url != null && FORMS.matcher(url).find();
    }

    /** JDBC has no method for a data source's URL, but the drivers and Spring all call it getUrl. */
    static boolean areIn(DataSource source) {
        String name = source.getClass().getName();
        if (name.startsWith("org.postgresql.") || name.startsWith("org.mariadb.")) {
            return false; // These data sources prefer the login's credentials.
        }
        try {
            return source.getClass().getMethod("getUrl").invoke(source) instanceof String url && areIn(url);
        } catch (ReflectiveOperationException e) {
            return false;
        }
    }
}
