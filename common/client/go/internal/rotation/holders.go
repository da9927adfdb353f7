package rotation

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"time"
)

// These queries return the server's identity, a line feed, and a statement with which another connection can ask about the session.
// A session's ID means nothing to another server behind the same address. None of the statements needs a privilege.
// Unlike the function behind it, the view pg_stat_activity is often closed to applications.
const (
	PostgreSQLIdentity = "SELECT CONCAT(EXTRACT(EPOCH FROM pg_postmaster_start_time()), CHR(10), " +
		"'SELECT CONCAT(COUNT(*)) FROM pg_stat_get_activity(', pg_backend_pid(), ')')"
	MySQLIdentity = "SELECT CONCAT(@@hostname, ':', @@port, ':', @@server_id, CHAR(10 USING utf8mb4), " +
		"IF(VERSION() LIKE '%MariaDB%', 'SHOW EXPLAIN FOR ', 'EXPLAIN FOR CONNECTION '), CONNECTION_ID())"
)

var (
	anyLockCall = regexp.MustCompile(`(?i)\b(?:(get_lock|pg_(?:try_)?advisory_lock)|(release_all_locks|pg_advisory_unlock_all)` +
		`|release_lock|pg_advisory_unlock)(?:_shared)?\s*\(`)
	errSessionEnded = errors.New("leasekeeper: a session of a replaced user has ended; the advisory lock is lost; " +
		"take the lock again, or hold it with a secret of a static role")
	processStart = time.Now()
)

// Identify takes the result of PostgreSQLIdentity or MySQLIdentity, before the connection's first use.
// If the result is empty, no other connection asks about this session.
func (s *Session) Identify(identity string) {
	s.server, s.aliveTest, _ = strings.Cut(identity, "\n")
}

// Count records the locks that a finished statement has asked for or released. If it has failed, as a cancelled wait does, its caller
// does not rely on a new lock. If isPostgreSQL is false, the server may be of either kind.
func (s *Session) Count(query string, isPostgreSQL bool, err error) {
	if !MentionsLock(query) {
		return
	}
	if !isPostgreSQL {
		query = mySQLSkipped.ReplaceAllString(query, " ")
	}
	for _, call := range anyLockCall.FindAllStringSubmatch(query, -1) {
		switch {
		case call[1] != "":
			if err == nil {
				s.taken.Add(1)
			}
		case call[2] != "":
			s.taken.Store(0)
		case s.taken.Load() > 0:
			s.taken.Add(-1)
		}
	}
}

// DueHolders returns the retired sessions that hold a lock, for FindEnded. It returns them at most once a second.
func (r *Rotator) DueHolders() (holders []*Session) {
	now, due := time.Since(processStart), r.nextHolderCheck.Load()
	if int64(now) < due || !r.nextHolderCheck.CompareAndSwap(due, int64(now+LockRetryDelay)) {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for s := range r.state.sessions {
		if s.isRetiredHolder() {
			holders = append(holders, s)
		}
	}
	return holders
}

func (s *Session) isRetiredHolder() bool {
	return s.taken.Load() > 0 && s.IsRetired() && !s.isLossReported.Load()
}

// FindEnded reports each of the holders that the server has ended. It asks on the connection of s, which nobody else is using.
func (s *Session) FindEnded(ctx context.Context, holders []*Session, run QueryValue) {
	ctx, cancel := context.WithTimeout(ctx, lockCheckTimeout)
	defer cancel()
	for _, holder := range holders {
		if holder.aliveTest == "" || holder.server != s.server || ctx.Err() != nil {
			continue
		}
		if count, err := run(ctx, holder.aliveTest); (err == nil && count == "0") || saysSessionIsUnknown(err) {
			holder.OnEnd()
		}
	}
}

// OnEnd records that the session has ended although nobody has closed it. If it is retired and held a lock, one checkout fails.
func (s *Session) OnEnd() {
	if !s.isRetiredHolder() || s.isLossReported.Swap(true) {
		return
	}
	s.rotator.loss.Store(&errSessionEnded)
	s.rotator.stream.Log.Error(errSessionEnded.Error(), "version", s.version.id)
	s.markUnkept() // The lock no longer keeps the connection open.
}
