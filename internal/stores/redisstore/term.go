package redisstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"

	"holdfast"
	"holdfast/internal/platform/timing"
)

// A term is the period during which one Redis process is the primary. Each process is given a lease
// script with a unique text (see lease.go). The SHA-1 of that script is the name of the term.
//
// Terms keep servers from using a new primary before its locks have been restored. The other
// scripts contain the name of the term in their first line, so their SHA-1 is different in each
// term. After a failover or a restart, the new process does not know these scripts. It therefore
// rejects the calls of every server, regardless of how the server is connected. A server switches
// to the scripts of the new term once the locks have been restored; see restore.go.
type term struct {
	name string             // empty between terms; all calls then wait, because Redis may lack locks
	sums map[*script]string // the SHA-1 of each script

	// A server checks regularly that the term's Redis process is still the primary. The confirmed
	// field is the time at which the last successful check was sent; see Store.micros.
	confirmed atomic.Int64
	begun     atomic.Int64 // when this server started running calls in the term; see Store.micros

	mu     sync.Mutex
	loaded map[*script]bool
}

const (
	// confirmedFor is how long a server may run scripts before it must check again that its term is
	// the current one.
	//
	// A new primary normally rejects the scripts of an old term, but there is an exception. After
	// two failovers, the original primary may be the primary again, and it still knows the old
	// scripts. Without the check, a server that noticed neither failover would keep running them.
	confirmedFor = 2 * heartbeatPeriod

	termPause = 5 * time.Millisecond // polling interval while waiting for a term
)

func (s *Store) newTerm(name string) *term {
	t := &term{name: name, sums: make(map[*script]string, len(s.scripts.perTerm)), loaded: map[*script]bool{}}
	for _, script := range s.scripts.perTerm {
		t.sums[script] = scriptSHA(t.text(script))
	}
	return t
}

// text returns the source of a script for the term t. It adds a first line that contains the name
// of the term.
//
// The added line also makes the script return immediately if it is called without keys. That lets
// Store.load use EVAL where SCRIPT LOAD is not available: Redis caches the script, but runs only
// its first line.
func (t *term) text(script *script) string {
	return "if #KEYS == 0 then return 0 end -- " + t.name + "\n" + script.source
}

var errRestoring = holdfast.Unavailable(nil, "Redis has restarted or was replaced, and the servers are replaying their last changes")

// inMaintenance is a context key that marks the Redis calls of the background loop, Store.maintain.
// While no term is open, these calls fail instead of waiting for the next term. That loop is what
// opens the next term, so it would be waiting for itself.
type inMaintenance struct{}

// termOfCall is a context key whose value is a *termRecord. A caller sets it to learn in which term
// its script was sent; exec fills in the record.
type termOfCall struct{}

type termRecord struct {
	begun int64 // when the script's term began (term.begun); 0 if no script was sent in a term
}

// awaitTerm returns the current term, waiting for the next one if none is open. The ctx argument
// limits the wait. The caller argument is the original context of the call, and is used only for
// its values.
func (s *Store) awaitTerm(caller, ctx context.Context) (*term, error) {
	for {
		t := s.term.Load()
		if t == nil || t.name != "" {
			return t, nil
		}
		if caller.Value(inMaintenance{}) != nil || !timing.Sleep(ctx, termPause) {
			return nil, s.noTermError()
		}
	}
}

// exec runs a script in the current term, or in the next one if none is open. It loads the script
// if Redis does not know it. See awaitTerm for the meaning of the two contexts.
func (s *Store) exec(caller, ctx context.Context, client rueidis.Client, script *script, args []string) rueidis.RedisResult {
	if script.runsBetweenTerms {
		return script.Exec(ctx, client, s.keys, args)
	}
	var last *term
	for tries := 0; ; tries++ {
		t, err := s.awaitTerm(caller, ctx)
		if err != nil {
			return rueidis.NewErrorResult(err)
		}
		// The connection may have been replaced and closed while this call was waiting.
		if latest := s.conn.Client(); latest != nil {
			client = latest
		}
		if t != last {
			last, tries = t, 0
		}
		if t == nil { // the store has no term only in tests that run without heartbeats
			return script.Exec(ctx, client, s.keys, args)
		}
		if s.micros(time.Now())-t.confirmed.Load() > confirmedFor.Microseconds() {
			if isCurrent, err := s.confirmTerm(ctx, client, t); err != nil {
				return rueidis.NewErrorResult(err)
			} else if !isCurrent {
				s.endTerm(t)
				continue
			}
		}
		if record, ok := caller.Value(termOfCall{}).(*termRecord); ok {
			record.begun = t.begun.Load()
		}
		result := client.Do(ctx, client.B().Evalsha().Sha1(t.sums[script]).Numkeys(int64(len(s.keys))).Key(s.keys...).Arg(args...).Build())
		if !isUnknownScript(result.Error()) {
			return result
		}
		// Redis still does not know the script after it was loaded, so this connection leads to a
		// process other than the primary.
		if tries > 1 {
			s.conn.MarkFormerPrimary()
			s.expiresIn(0)
			timing.Sleep(ctx, termPause)
		}
		err = s.load(ctx, client, t, tries > 0, script)
		// Give up only if Redis replied with an error. After a network error, the next iteration
		// retries with the latest connection.
		if isRejection(err) {
			return rueidis.NewErrorResult(err)
		}
	}
}

// confirmTerm asks Redis whether the process of t is still the primary.
func (s *Store) confirmTerm(ctx context.Context, client rueidis.CoreClient, t *term) (isCurrent bool, err error) {
	sent := time.Now()
	reply, err := client.Do(ctx, client.B().Evalsha().Sha1(t.name).Numkeys(int64(len(s.keys))).Key(s.keys...).Arg(t.name, levelArgument).Build()).ToArray()
	if isUnknownScript(err) || isObsoleteLease(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	f := fields{reply}
	// The reply names the current term. An empty name is accepted, because FLUSHALL erases the
	// stored name without ending the term.
	if current := f.text(); current != t.name && current != "" {
		return false, nil
	}
	t.confirmed.Store(s.micros(sent))
	return true, nil
}

func isUnknownScript(err error) bool {
	rejection, _ := rueidis.IsRedisErr(err)
	return rejection != nil && rejection.IsNoScript()
}

// isRejection reports whether err is an error reply from Redis, as opposed to a network error.
func isRejection(err error) bool {
	_, rejected := rueidis.IsRedisErr(err)
	return rejected
}

// noTermError returns the error for a call that cannot run because no term is open.
func (s *Store) noTermError() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable != nil {
		return holdfast.Unavailable(s.unavailable, "%s", s.unavailable)
	}
	return errRestoring
}

// load loads the given scripts into Redis for the term t. If scripts[0] is already loaded and
// reload is false, it does nothing.
//
// load first confirms that the Redis process of t is still the primary. If the primary has changed,
// load ends the term and loads nothing. The confirmation and the scripts must reach the same
// process, so they are sent over one dedicated connection. Calls of load run one at a time, so that
// they do not each open such a connection.
func (s *Store) load(ctx context.Context, client rueidis.Client, t *term, reload bool, scripts ...*script) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.loaded[scripts[0]] && !reload || ctx.Err() != nil {
		return nil
	}
	err := client.Dedicated(func(c rueidis.DedicatedClient) error {
		isCurrent, err := s.confirmTerm(ctx, c, t)
		if err != nil {
			return err
		}
		if !isCurrent {
			s.endTerm(t)
			return nil
		}
		commands := make([]rueidis.Completed, len(scripts))
		for i, script := range scripts {
			commands[i] = c.B().ScriptLoad().Script(t.text(script)).Build()
		}
		for i, result := range c.DoMulti(ctx, commands...) {
			err := result.Error()
			if isRejection(err) { // an ACL forbids SCRIPT, or the command was renamed
				err = c.Do(ctx, c.B().Eval().Script(t.text(scripts[i])).Numkeys(0).Build()).Error()
			}
			if err != nil {
				return err
			}
			t.loaded[scripts[i]] = true
		}
		return nil
	})
	s.conn.ObserveError(err)
	return err
}

// endTerm ends t if it is the current term. All calls then wait until maintain starts the next one.
func (s *Store) endTerm(t *term) {
	if t.name != "" && s.term.CompareAndSwap(t, new(term)) {
		s.expiresIn(0)
	}
}
