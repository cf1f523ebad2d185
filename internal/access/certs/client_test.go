package certs

import (
	"crypto/tls"
	"os"
	"sync"
	"testing"
	"time"
)

// mutualTLS is a server that verifies client certificates, and the files of a client named "first".
type mutualTLS struct {
	*shop
	server *tls.Config
	client Files
}

func newMutualTLS(t *testing.T, auth tls.ClientAuthType) mutualTLS {
	s := openShop(t)
	source := must[*Source](t)(OpenServer(s.files(ForServer, "server", time.Hour, "locks.test"), auth))
	return mutualTLS{s, source.Server(), s.files(ForClient, "first", time.Hour)}
}

func (m mutualTLS) issue(name string) Pair {
	return must[Pair](m.t)(m.authority.New(ForClient, name, nil, time.Now(), time.Hour))
}

// presented performs a handshake, and returns the name in the client's certificate, if any.
func (m mutualTLS) presented(client *tls.Config) string {
	m.t.Helper()
	_, state, err := meet(m.t, m.server, client, "locks.test")
	if err != nil {
		m.t.Errorf("the handshake failed: %v", err)
	}
	if len(state.PeerCertificates) == 0 {
		return ""
	}
	return state.PeerCertificates[0].Subject.CommonName
}

func TestClientPresentsTheLastValidPair(t *testing.T) {
	m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
	t.Chdir(m.dir)
	client := must[*tls.Config](t)(Client(Files{Cert: "first.pem", Key: "first-key.pem", CA: "ca.pem"}))
	t.Chdir(t.TempDir())
	second, third := m.issue("second"), m.issue("third")
	for _, step := range []struct {
		name, file string
		content    []byte // nil removes the file
		want       string
	}{
		{"only the certificate is new", m.client.Cert, second.Cert, "first"},
		{"the key is half written", m.client.Key, second.Key[:len(second.Key)/2], "first"},
		{"both files are new", m.client.Key, second.Key, "second"},
		{"the certificate is empty", m.client.Cert, []byte{}, "second"},
		{"the certificate is missing", m.client.Cert, nil, "second"},
		{"only the key is new", m.client.Key, third.Key, "second"},
		{"both files are new again", m.client.Cert, third.Cert, "third"},
	} {
		if step.content != nil {
			write(t, step.file, step.content)
		} else if err := os.Remove(step.file); err != nil {
			t.Fatal(err)
		}
		if got := m.presented(client); got != step.want {
			t.Errorf("%s: the client presented %q, want %q", step.name, got, step.want)
		}
	}
}

func TestConcurrentHandshakesSucceedDuringRenewals(t *testing.T) {
	m := newMutualTLS(t, tls.RequireAndVerifyClientCert)
	client := must[*tls.Config](t)(Client(m.client))
	for _, name := range []string{"second", "third", "fourth"} {
		renewed := m.issue(name)
		var handshakes sync.WaitGroup
		for range 8 {
			handshakes.Go(func() { m.presented(client) })
		}
		m.write("first", renewed)
		handshakes.Wait()
		if got := m.presented(client); got != name {
			t.Errorf("the client presented %q, want %q", got, name)
		}
	}
}

func TestClientWithholdsACertificateOfAnotherCA(t *testing.T) {
	m := newMutualTLS(t, tls.VerifyClientCertIfGiven)
	m.authority = must[Pair](t)(NewCA("other", time.Now(), time.Hour))
	m.write("first", m.issue("stranger"))
	if got := m.presented(must[*tls.Config](t)(Client(m.client))); got != "" {
		t.Errorf("the client presented %q, want no certificate", got)
	}
}
