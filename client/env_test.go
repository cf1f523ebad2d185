package client_test

import (
	"strings"
	"testing"

	"holdfast/client"
	"holdfast/internal/access/auth"
	"holdfast/internal/test/secrettest"
)

func TestFromEnv(t *testing.T) {
	token, hash := auth.NewToken()
	t.Setenv("HOLDFAST_SERVER", guarded(t, hash, nil))
	t.Setenv("HOLDFAST_TOKEN", token+"\n")
	for _, name := range []string{"HOLDFAST_CA", "HOLDFAST_CLIENT_CERT", "HOLDFAST_CLIENT_KEY"} {
		t.Setenv(name, "")
	}
	c, err := client.FromEnv()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	useAll(t, c)

	for name, value := range map[string]string{"HOLDFAST_SERVER": "ftp://a", "HOLDFAST_CA": t.TempDir() + "/missing.pem"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			if _, err := client.FromEnv(); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s=%s: %v", name, value, err)
			}
		})
	}
}

func TestFromEnvDoesNotLeakSecrets(t *testing.T) {
	names := []string{"HOLDFAST_SERVER", "HOLDFAST_CA", "HOLDFAST_CLIENT_CERT", "HOLDFAST_CLIENT_KEY"}
	for _, name := range names {
		for _, pasted := range secrettest.Values(t, "127.0.0.1:1") {
			t.Run(name+"/"+pasted.Name, func(t *testing.T) {
				for _, other := range names {
					t.Setenv(other, "")
				}
				if strings.HasPrefix(name, "HOLDFAST_CLIENT_") { // any readable file lets the other one be read
					t.Setenv("HOLDFAST_CLIENT_CERT", "env.go")
					t.Setenv("HOLDFAST_CLIENT_KEY", "env.go")
				}
				t.Setenv(name, pasted.Value)
				_, err := client.FromEnv()
				if err == nil || !strings.Contains(err.Error(), name) || pasted.LeaksIn(err.Error()) {
					t.Errorf("got %v, want an error that names the variable and omits the secret", err)
				}
			})
		}
	}
}
