package rpc

import (
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"holdfast"
)

// headerService carries the ID of the lock service to which a server belongs. Servers that share
// their state have the same ID.
const headerService = "Holdfast-Service"

// service makes sure that a Caller uses only servers of one lock service: the first service that it
// sees.
//
// This catches a client that is configured with two independent servers by mistake. Everything
// would seem to work until the first server restarted. The client would then fail over to the
// second server, which would grant keys that are already held on the first.
type service struct {
	mu        sync.Mutex
	id        string   // empty until a server has sent its ID
	addresses []string // the addresses at which id has been seen
}

// isNew reports whether the server at address has yet to prove that it belongs to the lock service
// that the Caller uses. It returns false until some server has sent a service ID.
func (s *service) isNew(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id != "" && !slices.Contains(s.addresses, address)
}

// check compares the service ID in a response header with the ID that the Caller has seen so far.
// It returns a failure if the server at address belongs to a different lock service.
//
// If the same address reported the old ID earlier, the service has been replaced or has lost its
// data. check then accepts the new ID from now on.
func (s *service) check(address string, header http.Header) *failure {
	id := header.Get(headerService)
	if id == "" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	known := slices.Contains(s.addresses, address)
	switch {
	case s.id == id && known:
		return nil
	case s.id == "" || s.id == id:
		s.id, s.addresses = id, append(s.addresses, address)
		return nil
	case known:
		slog.Warn("the lock service was replaced, or has lost its data: locks from before may be gone", "server", address, "before", s.id, "now", id)
		s.id, s.addresses = id, []string{address}
		return nil
	}
	e := holdfast.Unavailable(nil, "%s belongs to a different lock service than %s: all servers must form one cluster or share one Redis",
		address, s.addresses[0])
	e.RetryAfter = 0
	return &failure{Error: e, retry: true, permanent: true}
}
