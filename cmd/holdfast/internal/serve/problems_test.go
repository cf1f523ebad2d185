package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
	"holdfast/internal/locks/problems"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/lists"
	"holdfast/internal/test/bubble"
)

func TestProblemsAreListedWhileTheStoreIsDown(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		store, err := openMemory(new(limitSettings), log)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		store.ready = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		expired, err := certs.NewCA("test", time.Now(), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		c := new(Command)
		c.PeerCA = settings.NonEmpty(filepath.Join(t.TempDir(), "ca.pem"))
		if err := os.WriteFile(string(c.PeerCA), expired.Cert, 0o600); err != nil {
			t.Fatal(err)
		}
		h := &health{store: store, maxHolds: 1, slow: new(slowStore), rejections: rejections.NewRecorder(log), expiries: c.certExpiries()}
		h.slow.Store(true)
		h.rejections.Count(rejections.OpenFiles)
		for range 3 {
			time.Sleep(10 * time.Second)
			h.rejections.RecordDenial(rejections.Denial{Code: holdfast.CodeForbidden})
		}

		began := time.Now()
		state := h.state(t.Context())
		got := lists.Map(state.Problems(), func(p problems.Problem) problems.Code { return p.Code })
		want := []problems.Code{problems.NotReady, problems.StoreSlow, problems.Forbidden, "open_files", problems.CertificateExpires}
		if took := time.Since(began); !slices.Equal(got, want) || took > time.Second {
			t.Errorf("got %v after %v, want %v within a second", got, took, want)
		}
	})
}

func TestReadersOfTheProblemsDoNotQueueBehindASlowQuery(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var queries reused[int]
		count := 0
		query := func() int {
			time.Sleep(storeQueryTimeout)
			count++
			return count
		}
		queries.get(query)
		time.Sleep(reuseTime + time.Second)
		go queries.get(query)
		time.Sleep(time.Millisecond)

		began := time.Now()
		if got, took := queries.get(query), time.Since(began); got != 1 || took != 0 {
			t.Errorf("during the second query: got result %d after %v, want result 1 immediately", got, took)
		}
		time.Sleep(storeQueryTimeout)
		if got := queries.get(query); got != 2 {
			t.Errorf("after the second query: got result %d, want result 2", got)
		}
	})
}

func TestReaderOfTheProblemsGetsNoOutdatedResult(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var queries reused[int]
		count := 0
		query := func() int {
			time.Sleep(storeQueryTimeout)
			count++
			return count
		}
		for want := 1; want <= 2; want++ {
			go queries.get(query)
			time.Sleep(time.Millisecond)
			began := time.Now()
			if got, took := queries.get(query), time.Since(began); got != want || took > storeQueryTimeout {
				t.Errorf("got result %d after %v, want result %d within %v", got, took, want, storeQueryTimeout)
			}
			time.Sleep(time.Hour)
		}
	})
}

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

func TestNearlyFullTableIsListedOnlyAfterAMinute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		store, err := openMemory(new(limitSettings), log)
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		h := &health{store: store, maxHolds: 5, slow: new(slowStore), rejections: rejections.NewRecorder(log), expiries: new(Command).certExpiries()}
		go h.sampleTable(t.Context())
		lock := func(ttl time.Duration, keys ...string) {
			if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "webhooks", Keys: holdfast.Keys(keys...), Exp: ttl}); err != nil {
				t.Fatal(err)
			}
		}
		wantAfter := func(delay time.Duration, when string, want ...problems.Code) {
			t.Helper()
			time.Sleep(delay)
			state := h.state(t.Context())
			if got := lists.Map(state.Problems(), func(p problems.Problem) problems.Code { return p.Code }); !slices.Equal(got, want) {
				t.Errorf("%s: got the problems %v, want %v", when, got, want)
			}
		}
		lock(time.Hour, "event/1/done", "event/2/done", "event/3/done")
		wantAfter(2*time.Minute+time.Second, "at 60%")
		for range 3 {
			lock(50*time.Second, "report")
			wantAfter(49*time.Second, "at the end of a short peak")
			time.Sleep(11 * time.Second)
		}
		lock(2*time.Minute, "event/4/done")
		wantAfter(70*time.Second, "at 80%", problems.TableNearlyFull)
		lock(10*time.Second, "event/5/done")
		wantAfter(time.Second, "at 100%", problems.MaxHolds)
		wantAfter(10*time.Second, "at 80% again", problems.TableNearlyFull)
		wantAfter(40*time.Second, "at 60% again")
	})
}
