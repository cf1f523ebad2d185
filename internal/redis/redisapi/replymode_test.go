package redisapi

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast/internal/test/redistest"
)

// CLIENT REPLY behaves as in Redis, with one exception. In the reply to EXEC, Redis includes
// suppressed replies in the length of the array. A client then mistakes a later reply for an
// element of the array. This server does not count suppressed replies.
func TestClientReply(t *testing.T) {
	ours, redis := serve(t, newMemory(t), Options{}), redistest.Start(t).Addr()
	for _, test := range []struct{ commands, want string }{ // without want: as Redis
		{"CLIENT REPLY SKIP; PING a; PING b", ""},
		{"CLIENT REPLY OFF; PING a; PING b; CLIENT REPLY ON; PING c", ""},
		{"CLIENT REPLY OFF; CLIENT REPLY SKIP; PING a; CLIENT REPLY ON; PING c", ""},
		{"CLIENT REPLY SKIP; CLIENT REPLY SKIP; PING a; PING b", ""},
		{"CLIENT REPLY SKIP; CLIENT REPLY ON; PING a", ""},
		{"CLIENT REPLY SKIP; CLIENT REPLY OFF; PING a; CLIENT REPLY ON", ""},
		{"CLIENT REPLY SKIP; SET job me NX PX 60000; SET job me NX PX 60000; DEL job; GET job", ""},
		{"CLIENT REPLY SKIP; NOSUCH; PING c", ""},
		{"CLIENT REPLY SKIP; GET; PING c", ""},
		{"CLIENT REPLY FOO; PING a", ""},
		{"CLIENT REPLY; PING a", ""},
		{"CLIENT REPLY SKIP x; PING a", ""},
		{"CLIENT REPLY SKIP; MULTI; PING a; PING b; EXEC; PING c", ""},
		{"MULTI; CLIENT REPLY SKIP; PING a; EXEC", "+OK +QUEUED +QUEUED *1 $1 a"},
		{"MULTI; PING a; CLIENT REPLY SKIP; PING b; EXEC; PING c; PING d", "+OK +QUEUED +QUEUED +QUEUED *2 $1 a $1 b $1 d"},
		{"MULTI; PING a; CLIENT REPLY OFF; PING b; EXEC; PING c; CLIENT REPLY ON; PING d", "+OK +QUEUED +QUEUED +QUEUED *1 $1 a +OK $1 d"},
		{"MULTI; PING a; CLIENT REPLY ON; PING b; EXEC; PING c", ""},
		{"CLIENT REPLY OFF; MULTI; PING a; CLIENT REPLY ON; PING b; EXEC; PING c", ""},
		{"CLIENT REPLY OFF; MULTI; PING a; EXEC; PING c; CLIENT REPLY ON", ""},
		{"CLIENT REPLY SKIP; EVAL return{1} 0; PING c", ""},
		{"EVAL return{redis.pcall('client','reply','off')} 0; PING c", ""},
		{"CLIENT REPLY OFF; QUIT", ""},
	} {
		want := test.want
		if want == "" {
			want = output(t, redis, test.commands)
		}
		if got := output(t, ours, test.commands); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", test.commands, got, want)
		}
	}
}

// output sends commands in a single write, and returns all the output.
func output(t *testing.T, address, commands string) string {
	t.Helper()
	c := dial(t, address)
	var all [][]string
	for command := range strings.SplitSeq(commands, ";") {
		all = append(all, strings.Fields(command))
	}
	c.send(all...)
	closeWrite(t, c.conn)
	c.conn.SetReadDeadline(time.Now().Add(10 * time.Second))
	got, err := io.ReadAll(c.conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("%s: the connection stays open", commands)
	}
	return strings.Join(strings.Fields(string(got)), " ")
}
