package redisapi

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/redis/redislua"
)

// handler carries out a command that belongs to the connection. It returns the reply, or sets the function of the job.
type handler struct {
	minArgs, maxArgs int  // maxArgs is -1 for any number
	first            bool // allowed before the client has authenticated
	control          bool // it is carried out at once, also after MULTI
	run              func(s *session, j *job, args []string) reply
}

var handlers map[string]handler

func init() { // HELLO leads to AUTH, and EXEC to all of them
	handlers = map[string]handler{
		"HELLO":        {0, -1, true, false, hello},
		"AUTH":         {1, 2, true, false, authenticate},
		"QUIT":         {0, -1, true, true, quit},
		"PING":         {0, 1, false, false, ping},
		"SELECT":       {1, 1, false, false, useDatabase},
		"CLIENT":       {1, -1, false, false, client},
		"INFO":         {0, -1, false, false, info},
		"SCRIPT":       {1, -1, false, false, manageScripts},
		"SUBSCRIBE":    {1, -1, false, true, subscriptions("subscribe")},
		"PSUBSCRIBE":   {1, -1, false, true, subscriptions("psubscribe")},
		"UNSUBSCRIBE":  {0, -1, false, true, subscriptions("unsubscribe")},
		"PUNSUBSCRIBE": {0, -1, false, true, subscriptions("punsubscribe")},
		"MULTI":        {0, 0, false, true, multi},
		"EXEC":         {0, 0, false, true, execute},
		"DISCARD":      {0, 0, false, true, discard},
		"WATCH":        {1, -1, false, true, watch},
		"UNWATCH":      {0, 0, false, false, unwatch},
		"BLPOP":        {2, -1, false, true, popWaiting(allAreKeys, popFirst(true))},
		"BRPOP":        {2, -1, false, true, popWaiting(allAreKeys, popFirst(false))},
		"BRPOPLPUSH":   {3, 3, false, true, popWaiting(firstIsKey, moveElement)},
		"LOCK":         {4, -1, false, true, lock},
		"ROLE":         {0, 0, false, false, role},
		"CONFIG":       {1, -1, false, false, config},
		"RESET":        {0, -1, true, true, reset},
	}
}

const (
	errNoAuth    = failure("NOAUTH Authentication required.")
	errWrongPass = failure("WRONGPASS invalid username-password pair or user is disabled.")
	errNoTLS     = failure("ERR this port needs TLS: connect with rediss:// in place of redis://")
	errNoProto   = failure("NOPROTO unsupported protocol version")
)

// hello is HELLO [protocol [AUTH name token] [SETNAME name]].
func hello(s *session, _ *job, args []string) reply {
	protocol := s.protocol
	if len(args) > 0 {
		n, err := strconv.Atoi(args[0])
		if err != nil || n < 2 || n > 3 {
			return errNoProto
		}
		protocol = n
		args = args[1:]
	}
	for len(args) > 0 {
		var refusal reply
		switch option := strings.ToUpper(args[0]); {
		case option == "AUTH" && len(args) > 2:
			refusal, args = s.logIn(args[1], args[2]), args[3:]
		case option == "SETNAME" && len(args) > 1:
			refusal, args = s.setName(args[1]), args[2:]
		default:
			refusal = failf("Syntax error in HELLO option '%s'", shown(args[0]))
		}
		if refusal != nil {
			return refusal
		}
	}
	if !s.authenticated() {
		return failure("NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH " +
			"<user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time")
	}
	s.protocol = protocol
	return dict{
		"server", "redis", "version", redislua.Version, "proto", int64(protocol), "id", s.id,
		"mode", "standalone", "role", "master", "modules", list{},
	}
}

// authenticate is AUTH [name] token.
func authenticate(s *session, _ *job, args []string) reply {
	name := "default"
	if len(args) == 2 {
		name = args[0]
	}
	if len(args) == 1 && s.server.options.Keyring == nil {
		return failf("AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	}
	return cmp.Or[reply](s.logIn(name, args[len(args)-1]), ok)
}

// logIn returns a failure if the token is not valid. The name is the name of the token, or
// the one that client libraries send by default.
func (s *session) logIn(name, token string) reply {
	if s.server.options.Keyring == nil {
		return nil
	}
	caller := s.server.options.Keyring.Token(token)
	if caller == nil || name != "default" && name != "" && name != caller.Name() {
		s.input.arrivals.Suspend() // the locks of other clients must not wait for this delay
		s.server.attempts.Delay(s.remote.String(), s.server.options.Logger, nil, s.server.ctx.Done())
		s.input.arrivals.Resume()
		return errWrongPass
	}
	s.identify(caller, s.name)
	return nil
}

func quit(s *session, _ *job, _ []string) reply {
	s.quit = true
	return ok
}

// maxOutage is how long the service may be unable to serve before this server says so to health checks. Another server
// can lead after a moment, and a client that connects again would gain nothing.
const maxOutage = 10 * time.Second

// outage returns for how long no lock could be granted; 0 if that is shorter than maxOutage.
func (s *Server) outage() time.Duration {
	if s.options.Outage == nil {
		return 0
	}
	if lasts := s.options.Outage(); lasts >= maxOutage {
		return lasts
	}
	return 0
}

func ping(s *session, _ *job, args []string) reply {
	lasts := s.server.outage()
	switch {
	case lasts > 0:
		return failure(fmt.Sprintf("MASTERDOWN this server has been unable to grant locks for %d s; its log says why", int(lasts.Seconds())))
	case s.subscriber.count() > 0 && s.protocol == 2:
		return list{"pong", strings.Join(args, "")}
	case len(args) > 0:
		return args[0]
	}
	return status("PONG")
}

func useDatabase(s *session, _ *job, args []string) reply {
	n, err := readDatabase(args[0])
	if err != nil {
		return refusalOf(err)
	}
	s.database = n
	return ok
}

// reset is RESET: the connection is as after it was opened.
func reset(s *session, _ *job, _ []string) reply {
	s.subscriber.end()
	s.begin()
	return status("RESET")
}
