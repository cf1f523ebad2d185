package redisstore

import (
	"testing"

	"holdfast/internal/test/redistest"
)

func TestServersShareTheNameOfTheirService(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	first, second := openOver(t, server.URL()), openOver(t, server.URL())
	name := first.ServiceName()
	if name == "" || second.ServiceName() != name {
		t.Fatalf("got names %q and %q, want the same", name, second.ServiceName())
	}
	other, err := openStore(t.Context(), Options{URL: server.URL(), Prefix: "other"})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	if got := other.ServiceName(); got == "" || got == name {
		t.Errorf("with another prefix: got name %q, want one other than %q", got, name)
	}
	server.Do("FLUSHALL")
	redistest.Eventually(t, "the name is in Redis again", func() bool { return server.Do("GET", "{holdfast}:service") == name })
	if later := openOver(t, server.URL()).ServiceName(); later != name {
		t.Errorf("a server that starts later: got name %q, want %q", later, name)
	}
}
