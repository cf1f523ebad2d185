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

// A term is the time in which one process of Redis is in charge. It has the name of the script that advances the lease clock,
// since each process has another one. All other scripts begin with a comment that has this name. So after a failover or a
// restart, Redis does not know them, and refuses the calls of all servers, however these are connected. A server loads them when
// Redis has all locks again: see restore.go.
type term struct {
	name string             // "" while Redis may lack locks: all calls wait then
	sums map[*script]string // the SHA-1 of each script

	confirmed atomic.Int64 // when a script was sent that found this process in charge, in µs since the store was opened
	begun     atomic.Int64 // when this server let calls run in the term, in the same unit

	mu     sync.Mutex
	loaded map[*script]bool
}

const (
	// confirmedFor is how long a server relies on the last answer of the process in charge. A former primary may be in charge
	// again, and still knows the scripts of its earlier term. A server that has missed the term in between must not run them.
	confirmedFor = 2 * heartbeatPeriod

	termPause = 5 * time.Millisecond // between two looks whether a term has begun
)

func (s *Store) newTerm(name string) *term {
	t := &term{name: name, sums: make(map[*script]string, len(s.scripts.termed)), loaded: map[*script]bool{}}
	for _, script := range s.scripts.termed {
		t.sums[script] = nameOf(t.text(script))
	}
	return t
}

// text returns the source of a script for this term. A script that is called without keys does
// nothing, so that EVAL can load it where the SCRIPT command is not available.
func (t *term) text(script *script) string {
	return "if #KEYS == 0 then return 0 end -- " + t.name + "\n" + script.source
}

var errRestoring = holdfast.Unavailable(nil, "Redis has restarted or was replaced, and the servers repeat their last changes")

// inMaintenance is the key of a context value. Calls with it do not wait for the next term, since their caller has to begin that.
type inMaintenance struct{}

// termOfCall is the key of a context value of type *termRecord, in which exec records the term in
// which it has sent a script.
type termOfCall struct{}

type termRecord struct {
	begun int64 // term.begun; 0 if no script was sent in a term
}

// awaitTerm returns the current term, or the next one. caller is the context of the call, and ctx limits this attempt.
func (s *Store) awaitTerm(caller, ctx context.Context) (*term, error) {
	for {
		t := s.term.Load()
		if t == nil || t.name != "" {
			return t, nil
		}
		if caller.Value(inMaintenance{}) != nil || !timing.Sleep(ctx, termPause) {
			return nil, s.whyClosed()
		}
	}
}

// exec runs a script in the current term, or in the next one. For caller and ctx see awaitTerm.
func (s *Store) exec(caller, ctx context.Context, client rueidis.Client, script *script, args []string) rueidis.RedisResult {
	if script.early {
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
		if t == nil { // tests without heartbeats have no terms
			return script.Exec(ctx, client, s.keys, args)
		}
		if s.micros(time.Now())-t.confirmed.Load() > confirmedFor.Microseconds() {
			if goesOn, err := s.confirmTerm(ctx, client, t); err != nil {
				return rueidis.NewErrorResult(err)
			} else if !goesOn {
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
		if tries > 1 { // the connection leads to another process than the one in charge
			s.conn.NoteFormer()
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

// confirmTerm asks Redis whether the process of a term is still in charge.
func (s *Store) confirmTerm(ctx context.Context, client rueidis.CoreClient, t *term) (goesOn bool, err error) {
	sent := time.Now()
	answer, err := client.Do(ctx, client.B().Evalsha().Sha1(t.name).Numkeys(int64(len(s.keys))).Key(s.keys...).Arg(t.name).Build()).ToArray()
	if isUnknownScript(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	f := fields{answer}
	if current := f.text(); current != t.name && current != "" { // FLUSHALL removes the name, but the term goes on
		return false, nil
	}
	t.confirmed.Store(s.micros(sent))
	return true, nil
}

func isUnknownScript(err error) bool {
	refusal, _ := rueidis.IsRedisErr(err)
	return refusal != nil && refusal.IsNoScript()
}

// isRejection reports whether err is an error reply of Redis, as opposed to a network error.
func isRejection(err error) bool {
	_, rejected := rueidis.IsRedisErr(err)
	return rejected
}

// whyClosed returns the error for a call that has waited in vain.
func (s *Store) whyClosed() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unavailable != nil {
		return holdfast.Unavailable(s.unavailable, "%s", s.unavailable)
	}
	return errRestoring
}

// load loads scripts of a term that this server has not loaded yet, or loads them again, if its process is still in charge. Otherwise
// it ends the term. Both steps need the same connection. That is a new one, so only one call at a time does this.
func (s *Store) load(ctx context.Context, client rueidis.Client, t *term, again bool, scripts ...*script) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.loaded[scripts[0]] && !again || ctx.Err() != nil {
		return nil
	}
	err := client.Dedicated(func(c rueidis.DedicatedClient) error {
		goesOn, err := s.confirmTerm(ctx, c, t)
		if err != nil {
			return err
		}
		if !goesOn {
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
	s.conn.Note(err)
	return err
}

// endTerm makes all calls wait for the next term, which maintain begins.
func (s *Store) endTerm(t *term) {
	if t.name != "" && s.term.CompareAndSwap(t, new(term)) {
		s.expiresIn(0)
	}
}
