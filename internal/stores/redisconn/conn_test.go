package redisconn

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"holdfast/internal/test/redistest"
)

// After a failover, one connection of a client may lead to the new primary, and another one to the old primary. That one has to
// be replaced, though other calls succeed.
func TestLeavesReplicaThoughOtherCallsSucceed(t *testing.T) {
	primary := redistest.Start(t)
	proxy := redistest.NewProxy(t, redistest.StartReplica(t, primary, 0))
	conn, err := New(proxy.URL(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := conn.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	set := func() error {
		client := conn.Client()
		err := client.Do(t.Context(), client.B().Set().Key("x").Value("1").Build()).Error()
		conn.ObserveError(err)
		return err
	}
	if set() == nil {
		t.Fatal("a replica accepts a write")
	}
	conn.ObserveError(nil) // another call
	proxy.To(primary)
	conn.LeaveFormerPrimary(t.Context())
	if err := set(); err != nil {
		t.Error(err)
	}
}

// A replica may reject all reads while it is disconnected from its primary.
func TestLeavesReplicaWithoutPrimary(t *testing.T) {
	first, second := redistest.Start(t, "--replica-serve-stale-data", "no"), redistest.Start(t)
	proxy := redistest.NewProxy(t, first)
	conn := connect(t, proxy.URL())
	gone := redistest.New(t) // it never starts
	first.Do("REPLICAOF", gone.Host, strconv.Itoa(gone.Port))
	redistest.Eventually(t, "the replica refuses to read", func() bool {
		client := conn.Client()
		err := client.Do(t.Context(), client.B().Get().Key("x").Build()).Error()
		conn.ObserveError(err)
		return err != nil && strings.HasPrefix(err.Error(), "MASTERDOWN")
	})
	proxy.To(second)
	conn.LeaveFormerPrimary(t.Context())
	if at := runIDOf(t, conn.Client()); at != infoField(second.Do("INFO", "server"), "run_id") {
		t.Errorf("connected to %s, not to the new primary", at)
	}
}

// An operator promotes a replica and points the host name at it, while the old primary keeps
// running.
func TestFollowsURLToPromotedReplica(t *testing.T) {
	first := redistest.Start(t)
	second := redistest.StartReplica(t, first, 0)
	proxy := redistest.NewProxy(t, first)
	conn := connect(t, proxy.URL())
	subscriptions := load(&conn.subscriptions)
	wantMoved := func(when string, want bool) {
		t.Helper()
		if conn.hasMoved(t.Context(), 10*time.Second) != want {
			t.Errorf("%s: moved is %v, want %v", when, !want, want)
		}
	}
	wantMoved("at first", false)
	proxy.To(second)
	wantMoved("while the URL leads to a replica", false)
	second.Do("REPLICAOF", "NO", "ONE")
	wantMoved("after the promotion", true)
	conn.onFormerPrimary.Store(true)
	conn.LeaveFormerPrimary(t.Context())
	wantMoved("after the new connection", false)
	id := infoField(second.Do("INFO", "server"), "run_id")
	for name, client := range map[string]rueidis.Client{"calls": conn.Client(), "subscriptions": load(&conn.subscriptions)} {
		if at := runIDOf(t, client); at != id {
			t.Errorf("%s: connected to %s, want the promoted replica, %s", name, at, id)
		}
	}
	if load(&conn.subscriptions) == subscriptions {
		t.Error("the client for subscriptions is the old one")
	}
}

// After a restart of Redis, the client library has connected again. Subscriptions must not be interrupted once more.
func TestRestartDoesNotRenewSubscriptions(t *testing.T) {
	server := redistest.Start(t)
	conn := connect(t, server.URL())
	subscriptions := load(&conn.subscriptions)
	server.Kill()
	server.Start()
	redistest.Eventually(t, "the restart is noticed", func() bool { return conn.hasMoved(t.Context(), 10*time.Second) })
	if err := conn.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if load(&conn.subscriptions) != subscriptions {
		t.Error("the client for subscriptions was replaced")
	}
}

// A password that has changed counts for the next connection.
func TestPasswordFileIsReadForEachConnection(t *testing.T) {
	server := redistest.Start(t)
	file := filepath.Join(t.TempDir(), "password")
	write := func(password string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	server.Do("ACL", "SETUSER", "app", "on", ">first", "+@all", "~*", "&*")
	write("first")
	conn := connect(t, "redis://app@"+server.Addr()+"?password_file="+file)
	server.Do("ACL", "SETUSER", "app", "resetpass", ">second")
	write("second")
	server.Do("CLIENT", "KILL", "USER", "app")
	redistest.Eventually(t, "the new password is used", func() bool {
		client := conn.Client()
		return client.Do(t.Context(), client.B().Ping().Build()).Error() == nil
	})
	write("")
	server.Do("CLIENT", "KILL", "USER", "app")
	redistest.Eventually(t, "an empty file is an error", func() bool {
		client := conn.Client()
		err := client.Do(t.Context(), client.B().Ping().Build()).Error()
		return err != nil && strings.Contains(err.Error(), "password_file")
	})
}

func connect(t *testing.T, url string) *Conn {
	t.Helper()
	conn, err := New(url, 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	if err := conn.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	return conn
}

func runIDOf(t *testing.T, client rueidis.Client) string {
	t.Helper()
	info, err := readInfo(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	return infoField(info, "run_id")
}
