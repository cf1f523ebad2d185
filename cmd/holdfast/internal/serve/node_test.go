package serve

import (
	"crypto/tls"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/access/certs"
)

func TestPeerPortWithoutTLSNeedsLoopbackOrAFlag(t *testing.T) {
	for _, test := range []struct {
		listen        settings.NonEmpty
		insecure      bool
		refusal, warn string // part of the error and of the warning, or ""
	}{
		{"localhost:7000", false, "", ""},
		{"127.0.0.1:7000", true, "", ""},
		{"0.0.0.0:7000", false, "--peer-insecure", ""},
		{"0.0.0.0:7000", true, "", "anyone who can reach the peer port"},
		{"", false, "10.0.0.7 could join the cluster", ""},
	} {
		var log strings.Builder
		c := Command{nodeSettings: nodeSettings{PeerAddr: "10.0.0.7:7000", PeerListen: test.listen}}
		c.PeerInsecure = test.insecure
		secure, err := c.peerTLS(t.Context(), slog.New(slog.NewTextHandler(&log, nil)))
		if (err != nil) != (test.refusal != "") || err != nil && !strings.Contains(err.Error(), test.refusal) {
			t.Errorf("%q, insecure %v: got the error %v, want %q", test.listen, test.insecure, err, test.refusal)
		}
		if (log.Len() > 0) != (test.warn != "") || !strings.Contains(log.String(), test.warn) || secure != nil {
			t.Errorf("%q, insecure %v: logged %q, want %q", test.listen, test.insecure, &log, test.warn)
		}
	}
}

func TestCertificateForAnotherPeerAddressIsLogged(t *testing.T) {
	authority, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := authority.New(certs.ForPeer, "peer", []string{"n1.test", "10.0.0.7"}, time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	for address, warns := range map[string]bool{"n1.test:7000": false, "10.0.0.7:7000": false, "n2.test:7000": true, "10.0.0.8:7000": true} {
		var log strings.Builder
		warnPeerNameMismatch(slog.New(slog.NewTextHandler(&log, nil)), &tls.Config{Certificates: []tls.Certificate{certificate}}, address)
		if warned := strings.Contains(log.String(), "not valid for the host in --peer-addr"); warned != warns {
			t.Errorf("%s: logged %q, want a warning: %v", address, &log, warns)
		}
	}
}
