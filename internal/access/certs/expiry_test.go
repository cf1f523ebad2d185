package certs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRenewalIsDueAMonthBeforeTheExpiryOrAfterThreeQuarters(t *testing.T) {
	const day = 24 * time.Hour
	authority, err := NewCA("test", time.Now(), 1000*day)
	if err != nil {
		t.Fatal(err)
	}
	for life, notice := range map[time.Duration]time.Duration{8 * day: 2 * day, 120 * day: 30 * day, 400 * day: 30 * day} {
		pair, err := authority.New(ForServer, "server", []string{"locks.test"}, time.Now(), life)
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "server.pem")
		if err := os.WriteFile(file, pair.Cert, 0o600); err != nil {
			t.Fatal(err)
		}
		expiry, err := ExpiryOf(file, false)
		if got := expiry.At.Sub(expiry.Renewal); err != nil || (got-notice).Abs() > time.Hour {
			t.Errorf("a certificate for %v is to be renewed %v before its end, %v; want %v", life, got, err, notice)
		}
	}
}
