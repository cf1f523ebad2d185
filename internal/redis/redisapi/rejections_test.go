package redisapi

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/access/auth"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/locks/table"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/rejectiontest"
)

func TestRejectionsAreRecorded(t *testing.T) {
	for want, provoke := range map[rejections.Reason]func(c *testClient){
		rejections.MaxHolds:    func(c *testClient) { c.expect("MSETNX a 1 b 1 c 1", "-UNSUPPORTED holds…") },
		rejections.Unsupported: func(c *testClient) { c.expect("SET a 1 NX EX 999999", "-UNSUPPORTED…") },
		rejections.RequestSize: func(c *testClient) {
			io.WriteString(c.conn, "*2\r\n$3\r\nGET\r\n$300000\r\n"+strings.Repeat("x", 300000))
		},
		rejections.SlowReader: func(c *testClient) {
			c.expect("SUBSCRIBE news", "[subscribe news 1]")
			publisher := dial(c.t, c.conn.RemoteAddr().String())
			for subscribers := "1"; subscribers == "1"; subscribers = publisher.receive() {
				publisher.send([]string{"PUBLISH", "news", strings.Repeat("x", 10_000)})
			}
		},
	} {
		t.Run(string(want), func(t *testing.T) {
			store, recorder := newMemory(t), rejectiontest.New()
			store.SetLimits(table.Limits{Holds: 2})
			provoke(dial(t, serve(t, store, Options{Rejections: recorder.Recorder})))
			recorder.Want(t, want)
		})
	}
}

func TestUnavailableStoreIsRecorded(t *testing.T) {
	store, recorder := newMemory(t), rejectiontest.New()
	c := dial(t, serve(t, store, Options{Rejections: recorder.Recorder}))
	store.Close()
	c.expect("SET a 1 NX PX 60000", "-TRYAGAIN…")
	recorder.Want(t, rejections.Unavailable)
}

func TestSlowCommandIsRecorded(t *testing.T) {
	recorder := rejectiontest.New()
	c := dial(t, serve(t, newMemory(t), Options{RequestTime: 100 * time.Millisecond, Rejections: recorder.Recorder}))
	io.WriteString(c.conn, "*1\r\n$4\r\nPI")
	recorder.Want(t, rejections.RequestTimeout)
}

func TestLackOfFilesIsRecorded(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	recorder := rejectiontest.New()
	address := serveOn(t, New(newMemory(t), Options{Rejections: recorder.Recorder}), rejectiontest.OutOfFiles(l))
	dial(t, address).expect("PING", "+PONG")
	recorder.Want(t, rejections.OpenFiles)
}

func TestContentionIsRecorded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		recorder := rejectiontest.New()
		server := New(conflictingStore{newMemory(t), time.Now().Add(time.Hour)}, Options{Rejections: recorder.Recorder})
		s := newSession(server, 1, &net.TCPAddr{}, "")
		runCommand(s, "HSET readers a 1")
		server.record(s, &job{name: "HSET", reply: runCommand(s, "HSET readers b 1")}, 0)
		recorder.Want(t, rejections.Contention)
	})
}

func TestUnreadRepliesAreRecorded(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	var unread atomic.Int64
	unread.Store(maxUnreadAll) // other clients have used up the room
	recorder := rejectiontest.New()
	o := newOutbox(near, &unread)
	o.rejections = recorder.Recorder
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 10 {
			o.Write(make([]byte, pieceSize))
		}
	}()
	eventually(t, "nothing is queued", func() bool { o.unblock(); return o.queueing.Load() })
	recorder.Want(t, rejections.SlowReader)
	far.Close()
	<-done
}

func TestOnlyDeniedLoginsAndLockOperationsAreRecorded(t *testing.T) {
	for _, test := range []struct {
		loggedIn bool
		command  string
		want     string // part of the log, or "" for none
	}{
		{false, "AUTH hf_mistyped", "reason=unauthenticated operation=AUTH"},
		{false, "HELLO 3 AUTH default hf_mistyped", "reason=unauthenticated operation=HELLO"},
		{false, "SET invoice/1 hf_mistyped NX", "reason=unauthenticated operation=SET"},
		{false, "EVAL return(1) 0", "reason=unauthenticated operation=EVAL"},
		{true, "SET hf_mistyped 1 NX", "reason=forbidden operation=SET"},
		{true, "EVAL return(redis.call('del',KEYS[1])) 1 payroll", "name=billing"},
		{false, "PING", ""},    // a health check
		{false, "HELLO 3", ""}, // a library that sends AUTH next
		{false, "CLIENT SETINFO lib-name redis-py", ""},
		{false, "hf_mistyped", ""},
	} {
		recorder := rejectiontest.New()
		ring := keyring(auth.Entry{Name: "billing", Grants: []auth.Grant{{Prefix: "invoice/", Verbs: auth.Lock}}})
		c := dial(t, serve(t, newMemory(t), Options{Keyring: ring, Rejections: recorder.Recorder}))
		if test.loggedIn {
			c.command("+OK", "AUTH", "token of billing")
		}
		c.expect(test.command, "-…")
		c.expect("QUIT", "+OK") // the previous command has now been recorded
		log := recorder.Log.Take()
		if (log == "") != (test.want == "") || !strings.Contains(log, test.want) || strings.Contains(log, "hf_") {
			t.Errorf("%s: logged %q, want %q and no token", test.command, log, test.want)
		}
	}
}
