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

// A term is the period during which one Redis process is the primary. It is named after the SHA-1
// of the lease script, which is unique to each process.
//
// The other scripts embed the name of the term in their first line. After a failover or a restart,
// Redis therefore does not know them, and rejects the calls of every server, regardless of how it
// is connected. A server loads the scripts for the new term once the locks have been restored; see
// restore.go.
type term struct {
	name string             // empty between terms, when Redis may lack locks and all calls wait
	sums map[*script]string // the SHA-1 of each script

	confirmed atomic.Int64 // when the last successful confirmation was sent; see Store.micros
	begun     atomic.Int64 // when this server started running calls in the term; see Store.micros

	mu     sync.Mutex
	loaded map[*script]bool
}

const (
	// confirmedFor is how long a server trusts its last confirmation of the term. A former primary
	// that is promoted again still knows the scripts of its earlier term, and a server that has
	// missed the term in between must not run them.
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

// text returns the source of a script for this term. A script that is called without keys does
// nothing, so that EVAL can load it where the SCRIPT command is not available.
func (t *term) text(script *script) string {
	return "if #KEYS == 0 then return 0 end -- " + t.name + "\n" + script.source
}

var errRestoring = holdfast.Unavailable(nil, "Redis has restarted or was replaced, and the servers are replaying their last changes")

// inMaintenance is a context key that marks the calls of maintain. They must not wait for the next
// term, because maintain is what starts it.
type inMaintenance struct{}

// termOfCall is the context key for a *termRecord, in which exec records the term in which it sent
// the script.
type termOfCall struct{}

type termRecord struct {
	begun int64 // term.begun; 0 if no script was sent in a term
}

// awaitTerm returns the current term, waiting for the next one if none is open. It takes two
// contexts: ctx limits the wait, and caller is the original context of the call, which is used only
// for its values.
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

// exec runs script in the current term, or in the next one if none is open. It loads the script if
// Redis does not know it. caller and ctx are as for awaitTerm.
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
		if t != last {
			last, tries = t, 0
		}
		if t == nil { // only in tests that run without heartbeats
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
		if isRejection(err) { // after other errors, the next attempt uses a new connection
			return rueidis.NewErrorResult(err)
		}
		if latest := s.conn.Client(); latest != nil {
			client = latest
		}
	}
}

// confirmTerm asks Redis whether the process of t is still the primary.
func (s *Store) confirmTerm(ctx context.Context, client rueidis.CoreClient, t *term) (isCurrent bool, err error) {
	sent := time.Now()
	reply, err := client.Do(ctx, client.B().Evalsha().Sha1(t.name).Numkeys(int64(len(s.keys))).Key(s.keys...).Arg(t.name).Build()).ToArray()
	if isUnknownScript(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	f := fields{reply}
	if current := f.text(); current != t.name && current != "" { // FLUSHALL erases the name but does not end the term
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

// load loads the given scripts for the term t, after confirming that the Redis process of t is
// still the primary. If it is not, load ends the term. It does nothing if the first script is
// already loaded, unless reload is set.
//
// The confirmation and the loading must reach the same process, so they share a dedicated
// connection. Calls of load are serialized, so that they do not each need a connection.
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
