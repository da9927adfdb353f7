package rotation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestCredentialsInDSNAreRefused(t *testing.T) {
	for _, dsn := range []string{
		"postgres://app:hunter2@db/notes", "postgresql://app@db", "postgres://app:hun/ter2@db/notes", "postgres://app:hun?ter2@db/notes",
		"postgres://db/notes?user=app", "postgres://db/notes?sslmode=disable&password=hunter2",
		"host=db user=app", "password = 'hunter2' host=db", "host='db'user=app",
		"app:hunter2@tcp(db)/notes", "app:hun?ter2@tcp(db)/notes", "app@/notes", "tcp(db)/notes?password=hunter2",
		"mysql://app:hunter2@db/notes",
	} {
		if err := CheckDSN(dsn); err == nil || !strings.Contains(err.Error(), "remove") || strings.Contains(err.Error(), "ter2") {
			t.Errorf("%s: got %v", dsn, err)
		}
	}
	if err := CheckDSN("mysql://db/notes"); err == nil || !strings.Contains(err.Error(), "tcp(HOST)/DATABASE") {
		t.Errorf("got %v for an unknown scheme", err)
	}
}

func TestDSNIsCompletedAndItsPasswordIsRedacted(t *testing.T) {
	const password = `p@ s/'\`
	for dsn, want := range map[string]string{
		"postgres://a,b:5433/notes?application_name=x@y": `postgres://app:p%40%20s%2F%27%5C@a,b:5433/notes?application_name=x@y`,
		"host=db application_name=x@y":                   `user='app' password='p@ s/\'\\' host=db application_name=x@y`,
		"":                                               `user='app' password='p@ s/\'\\' `,
		"tcp(db)/notes?tls=true":                         `app:p@ s/'\@tcp(db)/notes?tls=true`,
	} {
		got, err := CompleteDSN(dsn, "app", password)
		if err = errors.Join(err, CheckDSN(dsn)); err != nil || got != want {
			t.Errorf("%s: got %s, %v", dsn, got, err)
		}
		cause := fmt.Errorf("cannot parse %s", got)
		err = redact(cause, password)
		if !errors.Is(err, cause) || strings.Contains(err.Error(), "p@") || strings.Contains(err.Error(), "p%40") {
			t.Errorf("%s: the error is %v", dsn, err)
		}
	}
	for dsn, user := range map[string]string{"tcp(db)": "app", "tcp(db)/notes": "a:b"} {
		if _, err := CompleteDSN(dsn, user, password); err == nil {
			t.Errorf("%s was accepted with the user %s", dsn, user)
		}
	}
}
