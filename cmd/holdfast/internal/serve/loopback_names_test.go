package serve

import (
	"log/slog"
	"net"
	"strings"
	"testing"

	"holdfast/internal/test/logtest"
)

func TestNameThatMeansOnlyThisMachine(t *testing.T) {
	lookup := func(host string) ([]net.IP, error) {
		if host == "server1" {
			return []net.IP{net.IPv4(127, 0, 1, 1)}, nil
		}
		return []net.IP{net.IPv4(127, 0, 1, 1), net.IPv4(192, 0, 2, 7)}, nil
	}
	for _, test := range []struct {
		command Command
		setting string
	}{
		{Command{Host: "server1"}, "--host"},
		{Command{Host: "server2"}, ""},
		{Command{Host: "localhost"}, ""},
		{Command{Host: "0.0.0.0", nodeSettings: nodeSettings{PeerAddr: "server1:7000"}}, "--peer-addr"},
		{Command{Host: "0.0.0.0", nodeSettings: nodeSettings{PeerAddr: "server1:7000", PeerListen: "0.0.0.0:7000"}}, ""},
		{Command{Host: "0.0.0.0", redisClientSettings: redisClientSettings{RedisListen: "server1:6379"}}, "--redis-listen"},
	} {
		var log logtest.Log
		warnLoopbackNames(slog.New(slog.NewTextHandler(&log, nil)), test.command.listenHosts(), lookup)
		if got := log.String(); !strings.Contains(got, test.setting) || (got == "") != (test.setting == "") {
			t.Errorf("%+v: logged %q, want a line about %q", test.command, got, test.setting)
		}
	}
}
