package stream_test

import (
	"log/slog"
	"testing"

	"holdfast/internal/http/api"
	"holdfast/internal/http/httpserver"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/servicetest"
)

// testServer is a running server with the full API, including /stream.
type testServer struct {
	*apitest.Server
	handler *api.Handler
}

// open starts a server with an in-memory store.
func open(t testing.TB) *testServer {
	t.Helper()
	return openOver(t, openStore(t), api.Options{})
}

func openStore(t testing.TB) *memory.Store {
	store := memory.New()
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

// openOver starts a server for service.
func openOver(t testing.TB, service storeapi.Store, options api.Options) *testServer {
	t.Helper()
	options.Logger = slog.New(slog.DiscardHandler)
	handler := api.New(service, options)
	return &testServer{apitest.Serve(t, service, api.NewServer(handler), (*httpserver.Server).Serve), handler}
}

// eachWay runs test once for each of servicetest.CallStyles.
func eachWay(t *testing.T, test func(t *testing.T, s *testServer), change ...func(*api.Options)) {
	for name, wrap := range servicetest.CallStyles {
		options := api.Options{NonBlocking: name == "non-blocking"}
		for _, change := range change {
			change(&options)
		}
		t.Run(name, func(t *testing.T) { test(t, openOver(t, wrap(openStore(t)), options)) })
	}
}

// inMemory runs test in virtual time, against a server with an in-memory store and in-memory
// connections.
func inMemory(t *testing.T, options api.Options, test func(t *testing.T, service storeapi.Store, m *apitest.MemoryServer)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		store := memory.New()
		defer store.Close()
		_, m := serveInMemory(t, store, options)
		defer m.Stop()
		test(t, store, m)
	})
}

func serveInMemory(t *testing.T, service storeapi.Store, options api.Options) (*api.Handler, *apitest.MemoryServer) {
	options.Logger = slog.New(slog.DiscardHandler)
	handler := api.New(service, options)
	return handler, apitest.ServeInMemory(t, api.NewServer(handler))
}
