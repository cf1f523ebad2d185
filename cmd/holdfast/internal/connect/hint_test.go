package connect

import (
	"errors"
	"testing"

	"holdfast/cmd/holdfast/internal/exit"
)

func TestHintNamesWhatMayBeWrongWithTheURL(t *testing.T) {
	refused := exit.With(exit.Unavailable, "no server can serve: localhost:3000 does not answer: connection refused; is it running there (holdfast serve)?")
	noTLS := exit.With(exit.Unavailable, "no server can serve: localhost:3000 does not answer: it speaks no TLS; is it at http://?")
	reset := exit.With(exit.Unavailable, "no server can serve: localhost does not answer: connection reset by peer")
	nothing := exit.With(exit.Rejected, "path: there is nothing here")
	for _, test := range []struct {
		server string
		err    error
		hint   string
	}{
		{"http://localhost:3000", refused, " --server or HOLDFAST_SERVER names another one"},
		{"localhost", refused, " localhost has no port, which means 80; a server has 3000 unless configured"},
		{"localhost", reset, "; localhost has no port, which means 80; a server has 3000 unless configured"},
		{"http://localhost:3000", reset, ""},
		{"https://localhost:3000", noTLS, ""},
		{"https://locks.internal", refused, " locks.internal has no port, which means 443; a server has 3000 unless configured"},
		{"http://localhost:3000/lock", nothing, "; leave out /lock in the URL of the server, unless a proxy needs it"},
		{"http://localhost:3000/", nothing, ""},
		{"localhost", exit.With(exit.Unavailable, "no server can serve: the server is stopping; ask again"), ""},
		{"localhost", exit.With(exit.NotAcquired, "not acquired"), ""},
		{"localhost", errors.New("does not answer: refused"), ""},
	} {
		err := (&Flags{Server: serverList{test.server}}).Hint(test.err)
		want := test.err.Error() + test.hint
		if err.Error() != want || exit.Status(err) != exit.Status(test.err) {
			t.Errorf("%s: got %v, want the hint %q", test.server, err, test.hint)
		}
	}
	if err := new(Flags).Hint(nil); err != nil {
		t.Errorf("got %v, want no error", err)
	}
}
