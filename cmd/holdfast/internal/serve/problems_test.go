package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
	"holdfast/internal/locks/problems"
	"holdfast/internal/test/bubble"
)

func TestEveryFailedReloadIsAProblemUntilItIsFixed(t *testing.T) {
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.New(certs.ForPeer, "node", []string{"localhost"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	valid := map[string][]byte{}
	write := func(path string, text []byte) {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := func(name string, text []byte) settings.NonEmpty {
		path := filepath.Join(dir, name)
		valid[path] = text
		write(path, text)
		return settings.NonEmpty(path)
	}
	c := new(Command)
	c.AuthFile = file("auth.json", []byte(`{"tokens":[]}`))
	c.TLSCert, c.TLSKey, c.TLSClientCA = file("server.pem", pair.Cert), file("server-key.pem", pair.Key), file("clients.pem", authority.Cert)
	c.PeerCert, c.PeerKey, c.PeerCA = file("peer.pem", pair.Cert), file("peer-key.pem", pair.Key), file("peers.pem", authority.Cert)

	// The first subscription to a signal must not happen in virtual time.
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)

	bubble.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		log := slog.New(slog.DiscardHandler)
		_, err1 := c.keyring(ctx, log)
		_, err2 := c.tls(ctx, log)
		_, err3 := c.peerTLS(ctx, log)
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Fatal(err)
		}
		for _, files := range c.watched {
			defer signal.Stop(files.Again)
		}
		h := &health{watched: c.watched, expiries: new(certExpiries)}
		after := func(pause time.Duration) []problems.Problem {
			time.Sleep(pause)
			var state problems.State
			h.addFiles(&state)
			return state.Problems()
		}
		for path, text := range valid {
			grace := 30 * time.Second
			if path == string(c.AuthFile) {
				grace = 5 * time.Second
			}
			write(path, []byte("incomplete"))
			if got := after(grace); len(got) != 0 {
				t.Errorf("%s: got %+v while the files may still be copied, want no problem", path, got)
			}
			if got := after(2 * time.Second); len(got) != 1 || got[0].Code != problems.ReloadFailed || !strings.Contains(got[0].Message, path) {
				t.Errorf("%s: got %+v, want a failed reload that names the file", path, got)
			}
			write(path, text)
			if got := after(2 * time.Second); len(got) != 0 {
				t.Errorf("%s: got %+v after the fix, want no problem", path, got)
			}
		}
	})
}
