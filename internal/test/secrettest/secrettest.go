// Package secrettest generates secrets in the forms in which people paste them into settings.
package secrettest

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/access/auth"
	"holdfast/internal/access/certs"
)

// Pasted is the value of a setting that contains a secret.
type Pasted struct {
	Name   string // describes the form
	Value  string
	secret string // the part of Value that must not be shown
}

// LeaksIn reports whether output contains 12 consecutive characters of the secret.
func (p Pasted) LeaksIn(output string) bool {
	const length = 12
	for i := 0; i+length <= len(p.secret); i++ {
		if strings.Contains(output, p.secret[i:i+length]) {
			return true
		}
	}
	return false
}

// Values returns a new private key, access token and password in each form. The URLs among them
// lead to address.
func Values(t testing.TB, address string) []Pasted {
	t.Helper()
	pair, err := certs.NewCA("test", time.Now(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	key := string(pair.Key)
	lines := strings.Split(strings.TrimSpace(key), "\n")
	body := strings.Join(lines[1:len(lines)-1], "")
	encoded := base64.StdEncoding.EncodeToString(pair.Key)
	var wrapped []string
	for line := range slices.Chunk([]byte(encoded), 76) {
		wrapped = append(wrapped, string(line))
	}
	token, _ := auth.NewToken()
	const password = "correct-horse-battery"
	return []Pasted{
		{"PEM", key, body},
		{"PEM after a certificate", string(pair.Cert) + key, body},
		{"PEM with escaped newlines", strings.ReplaceAll(key, "\n", `\n`), body},
		{"PEM without its markers", body, body},
		{"base64", encoded, encoded},
		{"base64 in lines", strings.Join(wrapped, "\n"), encoded},
		{"access token", token, token},
		{"Redis URL", "redis://:" + password + "@" + address, password},
		{"HTTP URL", "http://user:" + password + "@" + address, password},
		{"URL parameter", "http://" + address + "/?password=" + password, password},
	}
}
