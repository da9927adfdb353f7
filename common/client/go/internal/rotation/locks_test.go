package rotation

import (
	"database/sql/driver"
	"maps"
	"slices"
	"testing"
)

func TestResultCountsOnlyIfItShowsEveryCall(t *testing.T) {
	for query, want := range map[string]bool{
		"SELECT GET_LOCK(CONCAT('job', id), 0) FROM jobs WHERE kind = 'order';": true,
		"/* job */ select get_lock(@name, 0) AS `got`":                          true,
		"SELECT GET_LOCK('job', 0)":                                             false,
		"SELECT GET_LOCK(name, 0) - 1 FROM jobs":                                false,
		"SELECT NOT GET_LOCK(name, 0) FROM jobs":                                false,
		"SELECT id FROM jobs WHERE GET_LOCK(name, 0)":                           false,
		"SELECT GET_LOCK(name, 0) FROM jobs ORDER BY 1 LIMIT 1":                 false,
		"SELECT GET_LOCK(name, 0) FROM jobs WHERE GET_LOCK(other, 0)":           false,
		"SELECT GET_LOCK(name, 0) FROM jobs; SELECT 0":                          false,
	} {
		var locks Locks
		if got := locks.Note(query, nil, false); got != want {
			t.Errorf("%s: got %v", query, got)
		}
		if locks.Note(query, nil, false) {
			t.Errorf("%s: a refusal would hide the first call's lock", query)
		}
	}
}

func TestLockNamesAreTakenOnlyFromCalls(t *testing.T) {
	args := []driver.NamedValue{{Value: "a"}, {Value: int64(7)}}
	for query, want := range map[string]string{
		"SELECT GET_LOCK(?, 0)":                              "CONVERT(x'61' USING utf8mb4)",
		"SELECT '?', ? /* ? */, Get_Lock(CONCAT('?', ?), 0)": "CONCAT('?', CONVERT(x'37' USING utf8mb4))",
		"SELECT GET_LOCK('it''s', 0)":                        "'it''s'",
		"SELECT 'get_lock(1, 0) pg_advisory_lock(1)'":        "",
		"SELECT * FROM advisory_locks":                       "",
	} {
		var locks Locks
		locks.Note(query, args, false)
		got := slices.Collect(maps.Keys(locks.tests))
		if locks.mayBeHeld() != (want != "") || (want != "" && !locks.tests["IS_USED_LOCK("+want+") <=> CONNECTION_ID()"]) {
			t.Errorf("%s: got %v, want %s", query, got, want)
		}
	}
}
