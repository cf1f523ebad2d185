package redisapi

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"holdfast"
	"holdfast/internal/access/auth"
	"holdfast/internal/platform/lists"
	"holdfast/internal/platform/monotonic"
	"holdfast/internal/redis/redislua"
)

// session is the state of a connection that commands change: the caller, the database, the protocol and so on.
type session struct {
	*access  // of the commands that follow
	server   *Server
	remote   net.Addr
	input    input
	id       int64
	protocol int
	name     string
	database int
	quit     bool
	answers  answers

	disconnected context.Context // ends when the client disconnects
	hangUp       context.CancelCauseFunc

	certificate string // of the client
	began       time.Time
	errNoAuth   reply // to a command without a caller

	subscriber *subscriber // nil until the first SUBSCRIBE

	queued  *transaction      // after MULTI
	watched map[string]*entry // by key of Holdfast
}

func newSession(s *Server, id int64, remote net.Addr, certificate string) *session {
	session := &session{server: s, remote: remote, id: id, certificate: certificate, began: time.Now()}
	session.disconnected, session.hangUp = context.WithCancelCause(s.ctx)
	session.begin()
	return session
}

// begin sets what commands can change to the state of a new connection.
func (s *session) begin() {
	s.protocol, s.database, s.answers, s.errNoAuth = 2, 0, answers{}, errNoAuth
	s.queued, s.watched = nil, nil
	var caller *auth.Caller
	if keyring := s.server.options.Keyring; keyring != nil && s.certificate != "" {
		if caller = keyring.Certificate(s.certificate); caller == nil {
			s.errNoAuth = failure("NOAUTH Authentication required. " + auth.UnknownCertificate(s.certificate).Message)
		}
	}
	s.identify(caller, "")
}

func (s *session) identify(caller *auth.Caller, name string) {
	s.name = name
	s.access = &access{
		server: s.server, caller: caller, client: cmp.Or(s.shortName(), s.remote.String()),
		ctx: auth.WithCaller(s.server.ctx, caller), lockCtx: auth.WithCaller(s.disconnected, caller),
	}
}

// authenticated reports whether the client may send commands about locks.
func (s *session) authenticated() bool { return s.caller != nil || s.server.options.Keyring == nil }

// job is a command that has been received. run carries it out; if run is nil, the job has its reply already.
type job struct {
	name     string // in capitals
	began    time.Time
	protocol int
	reply    reply
	keys     []string // of Holdfast, that it names
	run      func() (reply, holdfast.UnlockRequest)
	granted  holdfast.UnlockRequest
	silent   bool // the client wants no answer
	waits    bool // it may wait in the queue of a lock
	barrier  bool // it is carried out after all commands before it, and before the next one is read

	needsTurn bool // it may change a lock that is held, and has not taken its turn yet; see input
}

// prepare makes a job of a command. Commands that change only the session are carried out at once.
func (s *session) prepare(args []string) *job {
	name, args := strings.ToUpper(args[0]), args[1:]
	j := &job{name: name, began: monotonic.Now()}
	if s.server.panics(func() { s.read(j, name, args) }) {
		j.reply, j.run = errPanicked, nil
		s.failTransaction()
	}
	j.protocol = s.protocol
	j.silent = j.reply == noReply || s.answers.silent()
	s.answers.next()
	return j
}

// read sets the function or the reply of a job.
func (s *session) read(j *job, name string, args []string) {
	h, own := handlers[name]
	switch {
	case name == "POST" || name == "HOST:":
		// A web page may have made a browser send this.
		s.quit = true
		j.reply = failf("this port speaks the protocol of Redis, not HTTP")
	case !s.authenticated() && !h.first:
		j.reply = s.errNoAuth
	case s.subscriber != nil && s.onlySubscribes(name) != nil:
		j.reply = s.onlySubscribes(name)
	case own && !argumentsFit(args, h.minArgs, h.maxArgs):
		j.reply = wrongNumber(name)
		s.failTransaction()
	case own && (s.queued == nil || h.control):
		j.reply = h.run(s, j, args)
	default:
		s.prepareStep(j, name, args)
	}
}

// step is a command that can be carried out on a view.
type step struct {
	keys   []string // of Holdfast
	values []string // the arguments of a script after its keys
	effect effect
	others bool // the command may use other keys, too
	blind  bool // see [view]
	run    func(v *view) (reply, error)
}

// prepareStep makes the job carry out a command or, after MULTI, queues the command for EXEC.
func (s *session) prepareStep(j *job, name string, args []string) {
	one, err := s.step(name, args)
	switch {
	case err != nil:
		j.reply = refusalOf(err)
		s.failTransaction()
	case s.queued != nil:
		s.queued.steps = append(s.queued.steps, one)
		j.reply = status("QUEUED")
	default:
		j.keys, j.barrier = one.keys, one.others
		j.run = s.withRetries(j, one)
	}
}

// step reads a command that is about keys, or a script.
func (s *session) step(name string, args []string) (step, error) {
	if isScript(name) {
		return s.scriptStep(name, args)
	}
	if h, own := handlers[name]; own { // between MULTI and EXEC
		return step{run: func(*view) (reply, error) { return h.run(s, new(job), args), nil }}, nil
	}
	c, err := find(name, args)
	if err != nil {
		return step{}, err
	}
	others := name == "KEYS" || name == "SCAN" || name == "PUBLISH" // a message may say that a lock is free
	keys := s.names(c.keys.of(args))
	return step{keys: keys, effect: c.effect.with(args), others: others, blind: true, run: func(v *view) (reply, error) { return c.run(v, args) }}, nil
}

// names returns the keys of Holdfast for some keys of Redis.
func (s *session) names(keys []string) []string {
	return lists.Map(keys, func(key string) string { return lockKey(s.database, key) })
}

// maxAttempts limits how often a command runs while other clients keep changing the locks that it reads.
const maxAttempts = 20

// views are kept for reuse: they are the largest part of what a command allocates.
var views = sync.Pool{New: func() any { return new(view) }}

// withRetries returns a function that carries out a step and commits its changes. If a lock has changed in the meantime, it does so
// again.
func (s *session) withRetries(j *job, one step) func() (reply, holdfast.UnlockRequest) {
	access, database := s.access, s.database
	j.needsTurn = one.effect == changes && len(one.keys) > 0
	return func() (reply, holdfast.UnlockRequest) {
		turn := s.server.order.begin(access.ctx, &s.input, j, one)
		defer turn.end()
		v := views.Get().(*view)
		defer func() {
			*v = view{}
			views.Put(v)
		}()
		var known attempt
		for range maxAttempts {
			*v = view{access: access, database: database, blind: one.blind, attempt: known}
			answer, err := reply(nil), v.expect(one.keys)
			if holdfast.ErrorCode(err) != holdfast.CodeUnavailable { // other errors count only if the commands use the key
				answer, err = one.run(v)
			}
			switch err = v.conclude(err, &turn); err {
			case nil:
				return answer, v.granted
			case errChanged:
				v.token, v.beyond = 0, ""
			case errAgain:
			default:
				return refusalOf(err), holdfast.UnlockRequest{}
			}
			known = v.attempt
		}
		return failure("TRYAGAIN other clients keep changing the keys"), holdfast.UnlockRequest{}
	}
}

// errUnknown says that a change may have been made, or not. Clients throw at this code, and do not send the command
// again: phpredis returns false for ERR, as for the lock of another client, and go-redis repeats TRYAGAIN.
const errUnknown = failure("UNKNOWN the outcome of the command is not known: the lock may still be held")

// refusalOf turns an error into the reply to a Redis client.
func refusalOf(err error) failure {
	if f, ready := errors.AsType[failure](err); ready {
		return f
	}
	refusal, known := errors.AsType[*holdfast.Error](err)
	if !known || refusal.OutcomeUnknown {
		return errUnknown
	}
	code := "ERR"
	switch refusal.Code {
	case holdfast.CodeUnauthenticated:
		code = "NOAUTH"
	case holdfast.CodeForbidden:
		code = "NOPERM"
	case holdfast.CodeUnavailable:
		code = "TRYAGAIN"
	case holdfast.CodeInvalid, holdfast.CodeTooLarge, holdfast.CodeLimit:
		code = "UNSUPPORTED" // the request exceeds a limit that Redis does not have
	}
	return failure(code + " " + redislua.OneLine(refusal.Message, 1024))
}
