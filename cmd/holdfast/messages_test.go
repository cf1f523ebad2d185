package main

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/test/needs"
	"holdfast/internal/wire"
	"holdfast/internal/wire/messages"
)

// These tests spell out each phrase, because released clients contain their own copies.

// rejection sends a request once, and returns the error in the response. It returns nil if the request
// succeeds or gets no response.
func rejection(t *testing.T, via *http.Client, token, url, body string) *holdfast.Error {
	t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := via.Do(request)
	if err != nil {
		t.Log(err)
		return nil
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode == http.StatusOK {
		return nil
	}
	return wire.ReadError(text)
}

func wantPhrase(t *testing.T, got *holdfast.Error, phrase string, recognizes func(*holdfast.Error) bool) {
	t.Helper()
	if got == nil || !strings.HasPrefix(got.Message, phrase) || !recognizes(got) {
		t.Errorf("got %v, want a message that starts with %q and that package messages recognizes", got, phrase)
	}
}

func TestServerKeepsThePhrasesThatClientsMatch(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	run := func(args string) string {
		command := exec.Command("holdfast", strings.Fields(args)...)
		command.Dir = dir
		out, err := command.Output()
		if err != nil {
			t.Fatalf("holdfast %s: %v", args, err)
		}
		return strings.TrimSpace(string(out))
	}
	run("cert ca --dir .")
	run("cert server --dir . server 127.0.0.1")
	token := run("token new --auth-file auth.json --grant invoice/=lock,list --grant =admin --uid billing- billing")
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	via := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer via.CloseIdleConnections()

	server := newProcess(t, "single", "")
	_, port, _ := strings.Cut(strings.TrimPrefix(server.url, "http://"), ":")
	server.args = []string{"serve", "-N", "-H", "127.0.0.1", "-p", port, "--auth-file", filepath.Join(dir, "auth.json"),
		"--tls-cert", filepath.Join(dir, "server.pem"), "--tls-key", filepath.Join(dir, "server-key.pem")}
	server.start()
	secure := "https://127.0.0.1:" + port
	(&nodes{t: t}).until("the server has started", func() bool {
		got := rejection(t, via, token, secure+"/none", "")
		return got != nil && got.Code == holdfast.CodeNotFound
	})

	for _, test := range []struct {
		url, body, phrase string
		recognizes        func(*holdfast.Error) bool
	}{
		{server.url + "/lock", `{}`, "this port speaks TLS", messages.IsTLSRequired},
		{secure + "/extend", `{"uid":"billing-7","color":1}`, `unknown field "color"`, messages.IsUnknownName},
		{secure + "/locks?color=1", "", "unknown ", messages.IsUnknownName},
		{secure + "/lock", `{"uid":"billing-7","keys":"payroll"}`, "key ", messages.IsKeyForbidden},
		{secure + "/lock", `{"uid":"payroll-7","keys":"invoice/1"}`, `uid "`, func(e *holdfast.Error) bool { return messages.IsUIDForbidden(e.Message) }},
		{secure + "/v1/lock", `{}`, "path: ", func(e *holdfast.Error) bool { return messages.IsNoRoute(e.Message) }},
		{secure + "/cluster", "", "path: this ", func(e *holdfast.Error) bool { return strings.HasPrefix(messages.WithoutPath(e.Message), "this server") }},
	} {
		wantPhrase(t, rejection(t, via, token, test.url, test.body), test.phrase, test.recognizes)
	}
}

func TestClusterKeepsThePhrasesThatClientsMatch(t *testing.T) {
	needs.Integration(t)
	t.Parallel()
	c := startNodes(t, "a", "b", "c")
	survivor, others := c.leader()
	// awaitRejection retries until the cluster has noticed the fault, which detail then names.
	awaitRejection := func(body, detail string) (got *holdfast.Error) {
		c.until("a rejection that says "+detail, func() bool {
			got = rejection(t, http.DefaultClient, "", survivor.url+"/lock", body)
			return got != nil && strings.Contains(got.Message, detail)
		})
		return got
	}

	others[0].kill()
	weighted := `{"uid":"build","keys":[{"key":"ram","mode":"shared","limit":64,"weight":40}]}`
	wantPhrase(t, awaitRejection(weighted, "1.4 or later"), "weight: ", messages.IsWeightsUnavailable)

	others[1].kill()
	wantPhrase(t, awaitRejection(`{"uid":"build","keys":"cache"}`, "2 of 3 nodes"), "there is no leader: ", messages.IsNoLeader)

	// A node that has just started does not know yet that the others are down.
	survivor.kill()
	survivor.start()
	wantPhrase(t, awaitRejection(`{"uid":"build","keys":"cache"}`, "leader"), "there is no leader", messages.IsNoLeader)
}
