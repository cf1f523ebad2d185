package redisapi

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/redis/redislua"
)

// client implements CLIENT, which libraries use to identify themselves when they connect. It
// rejects CLIENT TRACKING. This server never sends invalidation messages, and a client that
// received OK would rely on them.
func client(s *session, _ *job, args []string) reply {
	switch word := strings.ToUpper(args[0]); {
	case word == "SETNAME" && len(args) == 2:
		return cmp.Or[reply](s.setName(args[1]), ok)
	case word == "GETNAME" && len(args) == 1:
		if s.name == "" {
			return nil
		}
		return s.name
	case word == "ID" && len(args) == 1:
		return s.id
	case word == "SETINFO" && len(args) == 3:
		return ok
	case word == "INFO" && len(args) == 1:
		return s.describe()
	case (word == "NO-EVICT" || word == "NO-TOUCH") && len(args) == 2: // accepted but ignored, because keys are never evicted
		if strings.EqualFold(args[1], "ON") || strings.EqualFold(args[1], "OFF") {
			return ok
		}
		return errSyntax
	case word == "TRACKING" && len(args) == 2 && strings.EqualFold(args[1], "OFF"):
		return ok
	case word == "TRACKING":
		return errorf("unknown subcommand 'TRACKING' of CLIENT: turn off client-side caching")
	case word == "REPLY" && len(args) == 2:
		return s.replyMode.set(args[1])
	case word == "REPLY":
		return wrongArity("client|reply")
	}
	return errorf("unknown subcommand '%s' of CLIENT", excerpt(args[0]))
}

// describe returns the reply to CLIENT INFO.
func (s *session) describe() string {
	user, local := "default", ""
	if s.caller != nil {
		user = s.caller.Name()
	}
	if s.input.conn != nil {
		local = s.input.conn.LocalAddr().String()
	}
	return fmt.Sprintf("id=%d addr=%v laddr=%s name=%s age=%d idle=0 flags=N db=%d sub=0 psub=0 ssub=0 multi=-1 cmd=client|info user=%s redir=-1 resp=%d\n",
		s.id, s.remote, local, s.name, int(time.Since(s.began).Seconds()), s.database, user, s.protocol)
}

// role implements ROLE, consistently with INFO.
func role(s *session, _ *job, _ []string) reply {
	if s.server.outage() > 0 {
		return list{"slave", "", int64(0), "connect", int64(-1)}
	}
	return list{"master", int64(0), list{}}
}

// parameters lists the settings that clients query with CONFIG GET, as alternating names and
// values.
var parameters = []string{
	"databases", strconv.Itoa(databases), "maxmemory", "0", "maxmemory-policy", "noeviction", "notify-keyspace-events", "g$xKE", "replica-read-only", "no", "timeout", "0",
}

// config implements CONFIG GET pattern [pattern ...].
func config(_ *session, _ *job, args []string) reply {
	switch {
	case strings.EqualFold(args[0], "SET") && len(args) == 3 && strings.EqualFold(args[1], "notify-keyspace-events"):
		return ok // accept and ignore the setting, because keyspace notifications are always enabled
	case strings.EqualFold(args[0], "SET"):
		return errorf("unknown subcommand 'SET' of CONFIG: the settings are flags of holdfast serve")
	case !strings.EqualFold(args[0], "GET"):
		return errorf("unknown subcommand '%s' of CONFIG", excerpt(args[0]))
	case len(args) == 1:
		return wrongArity("config|get")
	}
	found := mapReply{}
	for i := 0; i < len(parameters); i += 2 {
		if slices.ContainsFunc(args[1:], func(pattern string) bool { return matches(strings.ToLower(pattern), parameters[i]) }) {
			found = append(found, parameters[i], parameters[i+1])
		}
	}
	return found
}

// setName sets the client name. It returns an error reply if name cannot be used in a UID, and nil
// otherwise.
func (s *session) setName(name string) reply {
	if !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ' ' || unicode.IsControl(r) }) {
		return errorf("Client names cannot contain spaces, newlines or special characters.")
	}
	s.identify(s.caller, name)
	return nil
}

const maxName = 64 // bytes of a client name that appear in UIDs and logs

func (s *session) shortName() string {
	return strings.ToValidUTF8(s.name[:min(len(s.name), maxName)], "")
}

// info implements INFO. During an outage, the server describes itself as a replica that has lost
// its master.
func info(s *session, _ *job, _ []string) reply {
	replication := "role:master\r\nconnected_slaves:0\r\n"
	if lasts := s.server.outage(); lasts > 0 {
		replication = fmt.Sprintf("role:slave\r\nmaster_link_status:down\r\nmaster_last_io_seconds_ago:-1\r\nmaster_sync_in_progress:0\r\n"+
			"master_link_down_since_seconds:%d\r\n", int(lasts.Seconds()))
	}
	return "# Server\r\nredis_version:" + redislua.Version + "\r\nserver_name:holdfast\r\nredis_mode:standalone\r\n" +
		"# Persistence\r\nloading:0\r\n# Replication\r\n" + replication
}
