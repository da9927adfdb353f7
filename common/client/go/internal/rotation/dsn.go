package rotation

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// A DSN is a PostgreSQL URL, a list of PostgreSQL's keywords and values, or else in the format of go-sql-driver/mysql.
var (
	urlScheme         = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9+.-]*://`)
	keywordList       = regexp.MustCompile(`^\s*(\w+\s*=|$)`)
	credentialKeyword = regexp.MustCompile(`(^|[?&'\s])(user|password)\s*=`)

	escapeKeyword = strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace
)

func escapeURL(text string) string {
	return strings.ReplaceAll(url.QueryEscape(text), "+", "%20")
}

// CheckDSN returns an error, which does not quote dsn, if dsn has credentials or an unknown format.
func CheckDSN(dsn string) error {
	scheme := urlScheme.FindString(dsn)
	// An '@' is harmless only among the parameters. A password may contain '?', so they begin at the first one after a slash.
	address := ""
	if !keywordList.MatchString(dsn) {
		host, rest, _ := strings.Cut(dsn[len(scheme):], "/")
		database, _, _ := strings.Cut(rest, "?")
		address = host + database
		if scheme == "" {
			address += dsn[:max(0, strings.LastIndex(dsn, "/"))] // This is where MySQL's driver looks.
		}
	}
	if strings.Contains(address, "@") || credentialKeyword.MatchString(dsn) {
		return errors.New("leasekeeper: the DSN contains a user name or password; remove both, because the agent supplies them")
	}
	if scheme != "" && scheme != "postgres://" && scheme != "postgresql://" {
		return errors.New("leasekeeper: the DSN has an unsupported scheme; use postgres://HOST/DATABASE, " +
			"PostgreSQL's keywords, or tcp(HOST)/DATABASE for MySQL")
	}
	return nil
}

// CompleteDSN adds credentials to a DSN that has passed CheckDSN.
func CompleteDSN(dsn, user, password string) (string, error) {
	switch scheme := urlScheme.FindString(dsn); {
	case scheme != "":
		return scheme + escapeURL(user) + ":" + escapeURL(password) + "@" + dsn[len(scheme):], nil
	case keywordList.MatchString(dsn):
		// The credentials come first, because a final keyword without a value would take the next word as its value.
		return "user='" + escapeKeyword(user) + "' password='" + escapeKeyword(password) + "' " + dsn, nil
	case strings.Contains(user, ":"):
		return "", errors.New("leasekeeper: a MySQL DSN cannot hold a user name with a colon; use Client.Connector")
	case !strings.Contains(dsn, "/"):
		// The driver would take a slash in the password for this one.
		return "", errors.New("leasekeeper: the MySQL DSN lacks the slash before the database name; use tcp(HOST)/DATABASE")
	}
	return user + ":" + password + "@" + dsn, nil
}
