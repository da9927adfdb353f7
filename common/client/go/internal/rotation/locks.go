package rotation

import (
	"context"
	"database/sql/driver"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

const (
	// LockRetryDelay is the pause before an idle connection whose check has failed is checked again.
	LockRetryDelay = time.Second

	// Drivers close a connection whose query times out, which releases its locks, so this timeout is long.
	lockCheckTimeout = 30 * time.Second
	// A connection is checked after this many new names, so that they do not pile up.
	lockBatch = 64

	postgreSQLTest = "(SELECT LEAST(COUNT(*), 1) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())"

	// MySQL cannot list a session's locks, so each name is evaluated again. That is safe only for constants and these functions.
	sqlConstant  = `'(?:[^'\\]|'')*'|"[^"\\]*"|\d+\b|\?`
	sqlFunction  = `(?:concat|concat_ws|database|left|lower|md5|sha1|sha2)\(`
	sqlInnerCall = sqlFunction + `(?:` + sqlConstant + `|database\(\)|[\s,])*\)`
	sqlName      = sqlConstant + `|` + sqlFunction + `(?:` + sqlConstant + `|` + sqlInnerCall + `|[\s,])*\)`
	sqlSkipped   = `'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|\x60[^\x60]*\x60|/\*[^!].*?\*/|(?:--\s|#)[^\n]*`
)

var (
	postgreSQLCall = regexp.MustCompile(`(?i)pg_(?:try_)?advisory_lock`)
	mySQLToken     = regexp.MustCompile(`(?is)` + sqlSkipped + `|\?|\b(get|release)_lock\s*\(`)
	mySQLName      = regexp.MustCompile(`(?is)^\s*(` + sqlName + `)\s*[,)]`)
)

// Locks tracks the advisory locks that one connection may hold. Closing the connection would release them without an error
// (pool rule 9). Only the connection's current user may call its methods.
type Locks struct {
	tests     map[string]bool // SQL expressions that give 1 while a lock is held, and otherwise 0.
	unnamed   int             // The calls of GET_LOCK whose name is unknown, less such calls of RELEASE_LOCK.
	checked   int             // The number of tests that the last check has left.
	confirmed bool            // A check has succeeded since the connection was last used.
	hasWarned bool
}

// MentionsLock is a cheap test that nearly every statement fails.
func MentionsLock(query string) bool {
	const word = "lock"
	for found := true; found; {
		if _, query, found = strings.Cut(query, "_"); len(query) >= len(word) && strings.EqualFold(query[:len(word)], word) {
			return true
		}
	}
	return false
}

// Note records the locks that a statement asks for. If isPostgreSQL is false, the server may be of either kind.
func (l *Locks) Note(query string, args []driver.NamedValue, isPostgreSQL bool) {
	if !MentionsLock(query) {
		return
	}
	if postgreSQLCall.MatchString(query) && (isPostgreSQL || postgreSQLCall.MatchString(mySQLToken.ReplaceAllString(query, ""))) {
		l.add(postgreSQLTest)
	}
	if isPostgreSQL {
		return
	}
	for _, at := range mySQLToken.FindAllStringSubmatchIndex(query, -1) {
		if query[at[0]] == '?' && len(args) > 0 {
			args = args[1:]
		}
		if at[2] < 0 {
			continue
		}
		takes := strings.EqualFold(query[at[2]:at[3]], "get")
		name, isKnown := lockName(query[at[1]:], args)
		switch {
		case isKnown && takes:
			l.add("IS_USED_LOCK(" + name + ") <=> CONNECTION_ID()")
		case takes:
			l.unnamed++
		case !isKnown && l.unnamed > 0:
			l.unnamed--
		}
	}
}

// lockName returns the argument at the start of text, with literals for its placeholders.
func lockName(text string, args []driver.NamedValue) (name string, isKnown bool) {
	match := mySQLName.FindStringSubmatch(text)
	if match == nil {
		return "", false
	}
	isKnown = true
	name = mySQLToken.ReplaceAllStringFunc(match[1], func(token string) string {
		if token != "?" {
			return token
		}
		var value any
		if len(args) > 0 {
			value, args = args[0].Value, args[1:]
		}
		switch value.(type) {
		case string, []byte:
		case int64, uint64:
			value = fmt.Sprint(value)
		default:
			isKnown = false
		}
		return fmt.Sprintf("CONVERT(x'%x' USING utf8mb4)", value)
	})
	return name, isKnown
}

func (l *Locks) add(test string) {
	if l.tests == nil {
		l.tests = map[string]bool{}
	}
	l.tests[test] = true
}

// MayBeHeld reports whether the connection must stay open.
func (l *Locks) MayBeHeld() bool {
	return len(l.tests) > 0 || l.unnamed > 0
}

// IsDue reports whether a check of the idle connection could show anything new.
func (l *Locks) IsDue() bool {
	return len(l.tests) > 0 && !l.confirmed
}

// OnReturn records that the connection has been used, and reports whether to check it now.
func (l *Locks) OnReturn(isRetired bool) bool {
	l.confirmed = false
	return l.IsDue() && (isRetired || len(l.tests) >= l.checked+lockBatch)
}

// Check forgets the locks that the session no longer holds. The function run returns the only value of a query. If that fails,
// the locks count as held until the next check.
func (l *Locks) Check(session *Session, run func(ctx context.Context, query string) (string, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), lockCheckTimeout)
	defer cancel()
	tests := slices.Collect(maps.Keys(l.tests))
	digits, err := run(ctx, "SELECT CONCAT("+strings.Join(tests, ", ")+")")
	if l.confirmed = err == nil && len(digits) == len(tests); l.confirmed {
		for i, test := range tests {
			if digits[i] == '0' {
				delete(l.tests, test)
			}
		}
	} else if !l.hasWarned {
		l.hasWarned = true
		session.rotator.stream.Log.Warn("leasekeeper: cannot check a connection's advisory locks; it stays open until a check succeeds",
			"error", err)
	}
	l.checked = len(l.tests)
}
