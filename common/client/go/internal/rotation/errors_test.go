package rotation

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

func TestErrorsMatchTheSharedTable(t *testing.T) {
	path := os.Getenv("LK_SQL_ERRORS")
	if path == "" {
		t.Skip("LK_SQL_ERRORS must name tests/data/sql-errors.txt, which is not part of this module")
	}
	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	for number := 1000; number < 10000; number++ {
		rows[strconv.Itoa(number)] = []string{"other", "no"}
	}
	for _, line := range strings.Split(string(table), "\n") {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] != "#" {
			rows[fields[0]] = fields[1:]
		}
	}
	names := map[class]string{wrongPassword: "password", refused: "refused", serverFull: "full", unrelated: "other"}
	for code, row := range rows {
		var failure error = pgError{state: code}
		if number, _ := strconv.Atoi(code); len(code) == 4 {
			failure = &MySQLError{uint16(number)}
		}
		if got, _ := classify(failure); names[got] != row[0] {
			t.Errorf("%s at a login: got %s, want %s", code, names[got], row[0])
		}
		if got := lacksPrivilege(failure); row[1] != "-" && got != strings.HasPrefix(row[1], "yes") {
			t.Errorf("%s in a statement: got %t, want %s", code, got, row[1])
		}
	}
}

// mysqlMessage returns an error in the form of go-sql-driver/mysql.
func mysqlMessage(number uint16, text string) error {
	type MySQLError struct {
		error
		Number uint16
	}
	return &MySQLError{errors.New(text), number}
}

func TestLoginErrorThatMayHideARefusalIsReportedOnceASecond(t *testing.T) {
	for _, err := range []error{
		mysqlMessage(1275, "Server is running in --secure-auth mode, but 'app'@'localhost' has a password in the old format"),
		pgError{"XX000", `user "app" not found`},
		errors.New("this authentication plugin is not supported"),
	} {
		s, _ := connected(t, true)
		s.database = acceptOnly(2, err)
		for range 5 {
			s.connect()
			s.runUntil(0)
		}
		s.runUntil(60)
		s.expect("reject", "0 reject suspect 1", "1 reject suspect 1")
		s.publish(2, true)
		s.runUntil(120)
		s.expect(" 2", "60 login 2")
	}
}

func TestOutageIsNotReported(t *testing.T) {
	for _, err := range []error{
		errors.New("dial tcp: lookup app: no such host"),
		fmt.Errorf("failed to connect to `user=app`: %w", pgError{"57P03", "the database system is starting up"}),
		pgError{"55000", `database "app" is not currently accepting connections`},
		pgError{"58000", `the pool of user "app" is down`},
		pgError{"08P01", "no such database: app"},
		mysqlMessage(1047, "WSREP has not yet prepared node for application use"),
		mysqlMessage(1226, "User 'app' has exceeded the 'max_user_connections' resource"),
	} {
		s, _ := connected(t, true)
		s.database = func(*version) error { return err }
		s.connect()
		s.runUntil(60)
		s.publish(2, true)
		s.runUntil(120)
		s.expect("reject")
	}
}
