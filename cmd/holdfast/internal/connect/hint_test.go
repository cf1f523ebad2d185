package connect

import (
	"errors"
	"testing"

	"holdfast/cmd/holdfast/internal/exit"
)

func TestHintNamesWhatMayBeWrongWithTheURL(t *testing.T) {
	refused := exit.With(exit.Unavailable, "no server is available: localhost:3000 does not answer: connection refused; is it running there (holdfast serve)?")
	noTLS := exit.With(exit.Unavailable, "no server is available: localhost:3000 does not answer: it does not use TLS; is it at http://?")
	reset := exit.With(exit.Unavailable, "no server is available: localhost does not answer: connection reset by peer")
	nothing := exit.With(exit.Rejected, "path: no such route")
	for _, test := range []struct {
		server string
		err    error
		hint   string
	}{
		{"http://localhost:3000", refused, " Use --server or HOLDFAST_SERVER to select another server"},
		{"localhost", refused, " localhost has no port, so port 80 was used; servers listen on port 3000 by default"},
		{"localhost", reset, "; localhost has no port, so port 80 was used; servers listen on port 3000 by default"},
		{"http://localhost:3000", reset, ""},
		{"https://localhost:3000", noTLS, ""},
		{"https://locks.internal", refused, " locks.internal has no port, so port 443 was used; servers listen on port 3000 by default"},
		{"http://localhost:3000/lock", nothing, "; remove /lock from the server URL, unless a proxy requires it"},
		{"http://localhost:3000/", nothing, ""},
		{"localhost", exit.With(exit.Unavailable, "no server is available: the server is stopping; try again"), ""},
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
