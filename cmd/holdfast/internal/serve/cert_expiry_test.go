package serve

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/logtest"
)

func TestExpiringCertificatesAreLogged(t *testing.T) {
	const day = 24 * time.Hour
	dir := t.TempDir()
	bubble.Test(t, func(t *testing.T) {
		authority, err := certs.NewCA("test", time.Now(), 300*day)
		if err != nil {
			t.Fatal(err)
		}
		write := func(name string, validity time.Duration) {
			t.Helper()
			pair, err := authority.New(certs.ForServer, "server", []string{"locks.test"}, time.Now(), validity)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, name), pair.Cert, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		write("server.pem", 12*day)
		write("short.pem", 6*day)
		write("peer.pem", -time.Minute)

		c := new(Command)
		c.TLSCert = settings.NonEmpty(filepath.Join(dir, "server.pem"))
		c.JoinCert = settings.NonEmpty(filepath.Join(dir, "short.pem"))
		c.PeerCert = settings.NonEmpty(filepath.Join(dir, "peer.pem"))
		var log logtest.Log
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go c.certExpiries().warn(ctx, slog.New(slog.NewTextHandler(&log, nil)))

		lines := func(level, file string) int {
			synctest.Wait()
			n := 0
			for line := range strings.Lines(log.Take()) {
				if strings.Contains(line, "level="+level) && strings.Contains(line, file) {
					n++
				}
			}
			return n
		}
		if n := lines("ERROR", "peer.pem"); n != 1 {
			t.Errorf("at the start: %d errors about the expired certificate, want 1", n)
		}
		time.Sleep(4*day + time.Hour)
		if n := lines("WARN", "short.pem"); n != 0 {
			t.Errorf("2 days before the expiry of a certificate for 6 days: %d warnings, want 0", n)
		}
		time.Sleep(day)
		if n := lines("WARN", "short.pem"); n != 1 {
			t.Errorf("1 day before the expiry of a certificate for 6 days: %d warnings, want 1", n)
		}
		time.Sleep(3 * day)
		if n := lines("WARN", "server.pem"); n != 0 {
			t.Errorf("4 days before the expiry of a certificate for 12 days: %d warnings, want 0", n)
		}
		time.Sleep(2 * day)
		if n := lines("WARN", "server.pem"); n != 2 {
			t.Errorf("in the next 2 days: %d warnings, want one a day", n)
		}
		time.Sleep(2*day - time.Hour + expiryCheckInterval)
		if n := lines("ERROR", "server.pem"); n != 1 {
			t.Errorf("soon after the expiry: %d errors, want 1", n)
		}
		write("server.pem", 90*day) // renewed while the server runs
		time.Sleep(5 * day)
		if n := lines("", "server.pem"); n != 0 {
			t.Errorf("%d lines about a renewed certificate, want 0", n)
		}
		write("server.pem", -time.Minute) // an old one by mistake
		time.Sleep(expiryCheckInterval)
		if n := lines("ERROR", "server.pem"); n != 1 {
			t.Errorf("soon after an expired certificate was put in place: %d errors, want 1", n)
		}
	})
}
