package rotation

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"leasekeeper/internal/agent"
)

type MySQLError struct{ Number uint16 }

func (e *MySQLError) Error() string { return fmt.Sprint("Error ", e.Number) }

type pgError struct{ state, text string }

func (e pgError) Error() string    { return e.text }
func (e pgError) SQLState() string { return e.state }

// simulation runs the rules on a simulated clock, with a database and an agent that respond at once.
type simulation struct {
	state
	t        *testing.T
	now      time.Time
	stream   agent.State
	database func(v *version) error
	agent    func(r *request) error
	events   []string // Each has the form "SECONDS WHAT VERSION".
	output   bytes.Buffer
}

var start = time.Unix(1e9, 0)

func newSimulation(t *testing.T) *simulation {
	s := &simulation{t: t, now: start, stream: agent.State{Connects: 1}}
	s.state = newState(slog.New(slog.NewTextHandler(&s.output, nil)), 0)
	s.database = func(*version) error { return nil }
	s.agent = func(*request) error { return nil }
	return s
}

func (s *simulation) publish(id int64, leased bool) {
	s.stream.Secret = &agent.Secret{Version: id, Data: map[string]any{"username": "app", "password": fmt.Sprint(id)}}
	if leased {
		grace := int64(30000)
		s.stream.Secret.GraceMs = &grace
	}
	s.update(s.now, s.stream)
}

func (s *simulation) record(what string, v *version) {
	s.events = append(s.events, fmt.Sprintf("%g %s %d", s.now.Sub(start).Seconds(), what, v.id))
}

func (s *simulation) login(session *Session) *Session {
	s.record("login", session.version)
	err := s.database(session.version)
	s.finish(s.now, session, err)
	if err != nil || session.isTest {
		delete(s.sessions, session)
	}
	return session
}

func (s *simulation) connect() *Session {
	return s.login(s.begin(s.now, s.choose(false)))
}

// runUntil follows the wake-up times that the rules return, so a missing one shows as a missing event.
func (s *simulation) runUntil(seconds int) {
	end := start.Add(time.Duration(seconds) * time.Second)
	for {
		test, testAt := s.nextTest(s.now)
		if test != nil {
			s.login(test)
			continue
		}
		next, requestAt := s.nextRequest(s.now)
		if next != nil {
			s.record(strings.TrimSpace(next.action+" "+next.reason), next.version)
			if err := s.agent(next); err != nil {
				s.requestFailed(s.now, next, err)
			}
			continue
		}
		if s.now = earliest(testAt, requestAt); s.now.IsZero() || s.now.After(end) {
			s.now = end
			return
		}
	}
}

// expect compares the events that contain filter, and then forgets all events.
func (s *simulation) expect(filter string, want ...string) {
	s.t.Helper()
	got := slices.DeleteFunc(s.events, func(event string) bool { return !strings.Contains(event, filter) })
	if s.events = nil; !slices.Equal(got, want) {
		s.t.Fatalf("got %q, want %q", got, want)
	}
}

// connected returns a simulation with one connection of version 1, which is acknowledged.
func connected(t *testing.T, leased bool) (*simulation, *Session) {
	s := newSimulation(t)
	s.publish(1, leased)
	session := s.connect()
	s.runUntil(0)
	s.expect("", "0 login 1", "0 ack 1")
	return s, session
}

func acceptOnly(id int64, otherwise error) func(*version) error {
	return func(v *version) error {
		if v.id == id {
			return nil
		}
		return otherwise
	}
}

func TestUnusedPoolAcknowledgesWithoutLogin(t *testing.T) {
	s := newSimulation(t)
	s.publish(1, true)
	s.runUntil(100)
	s.expect("", "0 ack 1")
}

func TestOldVersionsAreKeptUntilTheirConnectionsClose(t *testing.T) {
	s, first := connected(t, true)
	s.publish(2, true)
	s.runUntil(20)
	s.expect("", "0 login 2", "0.5 keep 1", "15.5 keep 1")
	second := s.connect()
	if !first.IsRetired() || second.IsRetired() {
		t.Fatal("only the old connection must be retired")
	}
	s.publish(3, true)
	s.runUntil(31)
	s.expect("keep", "20.5 keep 2", "30.5 keep 1")

	delete(s.sessions, second)
	s.stream.Connects++
	s.update(s.now, s.stream)
	s.runUntil(40)
	s.expect("", "31 keep 1")
	delete(s.sessions, first)
	s.runUntil(100)
	s.expect("", "40 ack 3")
}

func TestLoginInProgressDelaysTheAcknowledgement(t *testing.T) {
	s, first := connected(t, true)
	delete(s.sessions, first)
	slow := s.begin(s.now, s.choose(false))
	s.publish(2, true)
	s.runUntil(5)
	s.login(slow)
	s.runUntil(10)
	s.expect("ack")
	if !slow.IsRetired() || s.choose(false).id != 2 {
		t.Fatal("a late success must not bring the old version back")
	}
}

func TestFailedRequestsAreRepeated(t *testing.T) {
	s, session := connected(t, true)
	s.agent = func(*request) error { return errors.New("unreachable") }
	s.publish(2, true)
	s.runUntil(2)
	s.expect("keep", "0.5 keep 1", "1.5 keep 1")
	delete(s.sessions, session)
	s.runUntil(4)
	s.expect("", "2.5 ack 2", "3.5 ack 2")
}

func TestRefusedVersionIsRetriedOnScheduleAndAcknowledgedLater(t *testing.T) {
	s, session := connected(t, true)
	delete(s.sessions, session)
	s.database = acceptOnly(1, &MySQLError{1045})
	s.publish(2, true)
	s.runUntil(14)
	s.expect("reject", "0 reject denied 2", "1 reject denied 2", "2 reject denied 2",
		"4 reject denied 2", "8 reject denied 2", "13 reject denied 2")
	s.database = acceptOnly(2, nil)
	s.runUntil(100)
	s.expect("", "15.5 keep 1", "18 login 2", "18 ack 2")
}

func (s *simulation) publishIncomplete(id int64) {
	s.stream.Secret = &agent.Secret{Version: id, Data: map[string]any{"username": "app"}}
	s.update(s.now, s.stream)
}

func TestRefusedWorkingVersionIsRetriedAndKeptWithoutAReplacement(t *testing.T) {
	for name, replaceAndRefuse := range map[string]func(*simulation){
		"incomplete":    func(s *simulation) { s.publishIncomplete(2); s.connect() },
		"refused":       func(s *simulation) { s.publish(2, true); s.connect() },
		"refused first": func(s *simulation) { s.connect(); s.publishIncomplete(2) },
	} {
		t.Run(name, func(t *testing.T) {
			s, session := connected(t, true)
			delete(s.sessions, session)
			s.database = acceptOnly(0, pgError{state: "28000"})
			replaceAndRefuse(s)
			s.runUntil(14)
			s.expect(" 1", "0 login 1", "0.5 keep 1", "1 login 1", "2 login 1", "4 login 1", "8 login 1", "13 login 1")
			s.database = acceptOnly(1, pgError{state: "28000"})
			s.runUntil(31)
			s.expect(" 1", "15.5 keep 1", "18 login 1", "30.5 keep 1")
			if v := s.choose(false); v == nil || v.id != 1 {
				t.Fatal("new connections must use version 1 again")
			}
		})
	}
}

func TestRetriesOfTheWorkingVersionStayBelowTheLockoutLimit(t *testing.T) {
	t.Run("incomplete replacement", func(t *testing.T) {
		s, _ := connected(t, false)
		s.lockoutLimit = 4
		s.publishIncomplete(2)
		s.database = acceptOnly(0, &MySQLError{1045})
		s.connect()
		s.runUntil(3600)
		s.expect("login", "0 login 1", "10 login 1", "25 login 1")
	})
	t.Run("the newer password gets the attempts", func(t *testing.T) {
		s, _ := connected(t, false)
		s.lockoutLimit = 4
		s.database = acceptOnly(0, &MySQLError{1045})
		s.connect()
		s.publish(2, false)
		s.runUntil(3600)
		s.expect("login", "0 login 1", "0 login 2", "15 login 2")
	})
	t.Run("the newer password has used up the attempts", func(t *testing.T) {
		s, _ := connected(t, false)
		s.lockoutLimit = 4
		s.database = acceptOnly(0, &MySQLError{1044})
		s.connect()
		s.database = func(v *version) error { return &MySQLError{map[int64]uint16{1: 1044, 2: 1045}[v.id]} }
		s.publish(2, false)
		s.runUntil(100)
		s.expect("login 2", "0 login 2", "10 login 2", "25 login 2")
		s.runUntil(3600)
		s.expect("login")
	})
}

func TestFullServerRetiresConnectionsButKeepsTheFallback(t *testing.T) {
	s, session := connected(t, true)
	s.database = acceptOnly(1, pgError{state: "53300"})
	s.publish(2, true)
	s.runUntil(1)
	s.expect("", "0 login 2", "0.5 keep 1", "1 login 2")
	if !session.IsRetired() || s.choose(false).id != 2 || s.choose(true).id != 1 {
		t.Fatal("the freed slot must be offered to version 2, and then to version 1")
	}
}

func TestMissingPrivilegeIsTestedOnceASecond(t *testing.T) {
	s, _ := connected(t, true)
	for range 3 {
		s.suspectRevocation(s.now)
		s.runUntil(0)
	}
	s.runUntil(100)
	s.expect("", "0 login 1", "0 reject suspect 1", "1 login 1", "1 reject suspect 1")
}

func TestWrongPasswordIsRetriedSlowlyUntilMySQLHeals(t *testing.T) {
	s, _ := connected(t, false)
	s.database = acceptOnly(0, &MySQLError{1045})
	s.connect()
	s.runUntil(210)
	s.expect("login", "0 login 1", "10 login 1", "25 login 1", "85 login 1", "145 login 1", "205 login 1")
	s.runUntil(3600)
	s.database = acceptOnly(1, nil)
	s.runUntil(3700)
	s.expect("ack", "3625 ack 1")
}

func TestPreviousPasswordIsRetriedWhileTheCurrentOneIsWrong(t *testing.T) {
	s, _ := connected(t, false)
	s.database = acceptOnly(0, &MySQLError{1045})
	s.publish(2, false)
	s.runUntil(3600)
	s.database = acceptOnly(1, &MySQLError{1045})
	s.runUntil(3660)
	if v := s.choose(false); v == nil || v.id != 1 {
		t.Fatal("new connections must use version 1 again")
	}
}

func TestLockoutLimitStopsRetriesUntilANewVersion(t *testing.T) {
	s, _ := connected(t, false)
	s.lockoutLimit = 4
	s.database = acceptOnly(3, &MySQLError{1045})
	s.connect()
	s.runUntil(3600)
	s.expect("login", "0 login 1", "10 login 1", "25 login 1")
	s.runUntil(3610)
	s.expect("", "3605 reject denied 1", "3610 reject denied 1")

	s.publish(2, false)
	s.runUntil(7200)
	s.publish(3, false)
	s.runUntil(7300)
	s.expect("login", "3610 login 2", "7200 login 3")
	if count := strings.Count(s.output.String(), "waiting for a new version"); count != 2 {
		t.Fatalf("the error was logged %d times for two versions", count)
	}
}

func TestWrongPasswordCausesNoPauseOnPostgreSQL(t *testing.T) {
	s, _ := connected(t, false)
	s.database = acceptOnly(0, pgError{state: "28P01"})
	s.connect()
	s.runUntil(20)
	s.expect("login", "0 login 1", "1 login 1", "2 login 1", "4 login 1", "8 login 1", "13 login 1", "18 login 1")
}

func TestWorkingPasswordResetsTheCountUntilTheDatabaseChanges(t *testing.T) {
	s, _ := connected(t, false)
	s.database = acceptOnly(1, &MySQLError{1045})
	s.publish(2, false)
	s.runUntil(5)
	s.expect("login", "0 login 2", "0 login 1", "1 login 2", "1 login 1", "2 login 2", "2 login 1", "4 login 2", "4 login 1")
	s.database = acceptOnly(2, &MySQLError{1045})
	s.connect()
	s.runUntil(100)
	s.expect("login", "5 login 1", "5 login 2")
}

func TestOnlyUnprovenPasswordsLogInOneAtATime(t *testing.T) {
	for name, test := range map[string]struct {
		leased, waits bool
		prepare       func(*simulation)
	}{
		"leased":    {leased: true, prepare: func(s *simulation) { s.runUntil(2) }},
		"proven":    {prepare: func(*simulation) {}},
		"old proof": {waits: true, prepare: func(s *simulation) { s.runUntil(2) }},
		"replaced":  {waits: true, prepare: func(s *simulation) { s.publish(2, false) }},
		"limit":     {waits: true, prepare: func(s *simulation) { s.lockoutLimit = 5; s.runUntil(2); s.connect() }},
		"late success": {waits: true, prepare: func(s *simulation) {
			late := s.begin(s.now, s.working)
			s.finish(s.now, s.begin(s.now, s.working), &MySQLError{1045})
			s.login(late)
		}},
	} {
		s, _ := connected(t, test.leased)
		s.isPostgreSQL = true
		s.runUntil(1)
		s.connect()
		test.prepare(s)
		first := s.begin(s.now, s.working)
		if s.blockedUntil(s.now, s.working, s.now).IsZero() == test.waits {
			t.Errorf("%s: want waiting = %v", name, test.waits)
		}
		if s.finish(s.now, first, errors.New("unreachable")); !s.blockedUntil(s.now, s.working, s.now).IsZero() {
			t.Errorf("%s: the turn was not given back", name)
		}
	}
}

func TestStaticLoginsRunInParallelAtOnceOnlyOnPostgreSQL(t *testing.T) {
	for isPostgreSQL, want := range map[bool]int{false: 1, true: 20} {
		s, _ := connected(t, false)
		s.isPostgreSQL = isPostgreSQL
		s.runUntil(1)
		s.connect()
		begun := 0
		for ; begun < 20 && s.blockedUntil(s.now, s.working, s.now).IsZero(); begun++ {
			s.begin(s.now, s.working)
		}
		if begun != want {
			t.Errorf("%d logins began, want %d", begun, want)
		}
	}
}

func TestThreeProvenLoginsOverlapAfterWaitingASecond(t *testing.T) {
	for name, test := range map[string]struct {
		waited, sinceProof time.Duration
		lockoutLimit       uint
		want               int
	}{
		"overloaded": {waited: time.Second, want: 3},
		"busy":       {waited: time.Second - time.Millisecond, want: 1},
		"old proof":  {waited: time.Second, sinceProof: time.Second, want: 1},
		"limit":      {waited: time.Second, lockoutLimit: 5, want: 1},
	} {
		s, _ := connected(t, false)
		s.lockoutLimit = test.lockoutLimit
		s.runUntil(5)
		s.connect()
		s.now = s.now.Add(test.sinceProof)
		begun := 0
		for ; begun < 20 && s.blockedUntil(s.now, s.working, s.now.Add(-test.waited)).IsZero(); begun++ {
			s.begin(s.now, s.working)
		}
		if begun != test.want {
			t.Errorf("%s: %d logins began, want %d", name, begun, test.want)
		}
	}
}

func TestOverlappingLoginsDoNotStarveTheTestOfANewVersion(t *testing.T) {
	s, _ := connected(t, false)
	s.publish(2, false)
	s.now = s.now.Add(900 * time.Millisecond)
	s.begin(s.now, s.working)
	s.connect()
	s.runUntil(1)
	s.expect("login 2", "1 login 2")
}

func TestHungLoginLosesItsTurnAfterASecond(t *testing.T) {
	s, _ := connected(t, false)
	s.runUntil(5)
	s.begin(s.now, s.working)
	s.publish(2, false)
	s.runUntil(100)
	s.expect("login", "6 login 2")
}

func TestErrorsAreClassified(t *testing.T) {
	var nilPointer *MySQLError
	for _, test := range []struct {
		err  error
		want class
	}{
		{errors.New("password authentication failed"), unrelated},
		{nilPointer, unrelated},
		{pgError{"28000", "kein Eintrag"}, refused},
		{pgError{"08P01", "SASL authentication failed"}, wrongPassword},
		{pgError{"08P01", "no such user"}, refused},
		{pgError{"08P01", "sorry, too many clients already"}, serverFull},
		{pgError{"08P01", "query_wait_timeout"}, unrelated},
		{fmt.Errorf("connect: %w", errors.Join(pgError{state: "57P03"}, pgError{state: "28P01"})), wrongPassword},
	} {
		if got, _ := classify(test.err); got != test.want {
			t.Errorf("%#v: got class %d, want %d", test.err, got, test.want)
		}
	}
}
