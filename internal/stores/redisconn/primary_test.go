package redisconn

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/test/redistest"
)

func TestEveryConnectionFindsThePrimaryAmongReplicas(t *testing.T) {
	// The user lacks the permissions for INFO and ROLE.
	user := []string{"--user", "app", "on", ">secret", "~*", "+@write", "+@connection"}
	primary := redistest.Start(t, user...)
	replica := redistest.Start(t, append(user, "--replicaof", primary.Host, strconv.Itoa(primary.Port))...)
	proxy := redistest.NewProxy(t, primary)
	proxy.RoundRobin(replica, replica, primary)
	conn := connect(t, strings.Replace(proxy.URL(), "//", "//app:secret@", 1))

	client := conn.Client()
	for i := range 20 { // the client library spreads calls over its shared connections
		if err := client.Do(t.Context(), client.B().Set().Key("x").Value("1").Build()).Error(); err != nil {
			t.Fatalf("call %d: %v", i, err)
		}
	}
	for i := range 3 { // each of these stays open, so that the next one is new
		dedicated, release := client.Dedicate()
		defer release()
		if err := dedicated.Do(t.Context(), dedicated.B().Set().Key("x").Value("1").Build()).Error(); err != nil {
			t.Errorf("dedicated connection %d: %v", i, err)
		}
	}
}

func TestSearchForThePrimaryIsBounded(t *testing.T) {
	replica := redistest.StartReplica(t, redistest.Start(t), 0)
	proxy := redistest.NewProxy(t, replica)
	d := newPrimaryDialer(rueidis.ClientOption{})
	dialsOfOneCall := func() int {
		t.Helper()
		before := proxy.Connections()
		conn, err := d.dial(t.Context(), strings.TrimPrefix(proxy.URL(), "redis://"), &net.Dialer{Timeout: time.Minute}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if role, err := d.readRole(t.Context(), conn, time.Minute); role != "replica" || err != nil {
			t.Fatalf("got role %q and error %v, want a connection to the replica", role, err)
		}
		return proxy.Connections() - before
	}
	if got, want := dialsOfOneCall(), maxPrimaryDials+1; got != want {
		t.Errorf("the first call opened %d connections, want %d", got, want)
	}
	if d.lastFailure.Load() == nil {
		t.Fatal("the failed search was not recorded")
	}
	later := time.Now().Add(time.Hour) // the pause must not end on a slow machine
	d.lastFailure.Store(&later)
	if got := dialsOfOneCall(); got != 1 {
		t.Errorf("a call during the pause opened %d connections, want 1", got)
	}
}
