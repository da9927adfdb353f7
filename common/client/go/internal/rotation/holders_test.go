package rotation

import (
	"context"
	"log/slog"
	"testing"

	"leasekeeper/internal/agent"
)

func TestCountFollowsOnlyCalls(t *testing.T) {
	for query, want := range map[string]int32{
		"SELECT GET_LOCK('a', 0), get_lock ('b', 0), RELEASE_LOCK('a')":   1,
		"SELECT RELEASE_LOCK('a'), GET_LOCK('a', 0)":                      1,
		"SELECT GET_LOCK('a', 0), GET_LOCK('b', 0), RELEASE_ALL_LOCKS()":  0,
		"SELECT GET_LOCK('a', 0), 'release_all_locks()' -- get_lock(1)":   1,
		"SELECT pg_advisory_lock_shared(1), pg_advisory_xact_lock(2)":     1,
		"SELECT pg_try_advisory_lock(1), pg_advisory_unlock(1)":           0,
		"SELECT pg_advisory_lock(1), pg_advisory_unlock_all(), get_lock2": 0,
	} {
		var session Session
		if session.Count(query, false, nil); session.taken.Load() != want {
			t.Errorf("%s: got %d", query, session.taken.Load())
		}
	}
}

func TestFailedStatementTakesNoLockAndKeepsTheOthers(t *testing.T) {
	var session Session
	session.Count("SELECT pg_advisory_lock(1)", true, nil)
	if session.Count("SELECT pg_advisory_lock(2)", true, context.Canceled); session.taken.Load() != 1 {
		t.Errorf("got %d after a failed wait", session.taken.Load())
	}
	if session.Count("SELECT pg_advisory_unlock(1)", true, context.Canceled); session.taken.Load() != 0 {
		t.Errorf("got %d after a failed release", session.taken.Load())
	}
}

func TestOnlyTheHoldersOwnServerCanReportItsEnd(t *testing.T) {
	rotator := &Rotator{stream: &agent.Stream{}}
	rotator.stream.Log = slog.New(slog.DiscardHandler)
	retired, retire := context.WithCancel(t.Context())
	retire()
	holder := &Session{rotator: rotator, version: &version{}, retired: retired, markUnkept: func() {}}
	holder.Identify("first\ntest")
	holder.Count("SELECT pg_advisory_lock(1)", true, nil)

	for _, step := range []struct {
		server, count string
		isLost        bool
	}{{"second", "0", false}, {"first", "1", false}, {"first", "0", true}, {"first", "0", false}} {
		asker := &Session{server: step.server}
		asker.FindEnded(t.Context(), []*Session{holder}, func(context.Context, string) (string, error) { return step.count, nil })
		if err := rotator.TakeLoss(); (err != nil) != step.isLost {
			t.Errorf("%+v: got %v", step, err)
		}
	}
}
