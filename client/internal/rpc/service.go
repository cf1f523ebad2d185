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

// service pins a Caller to the first lock service that it sees. Without this check, two independent
// servers would look like a cluster until the first one restarted. Clients would then fail over to
// the second one, which would grant keys that are already held.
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

// check verifies that the server at address belongs to the lock service that the Caller uses, and
// returns a failure if its response header names a different service. The exception is an address
// at which the expected service was seen earlier. That service must have been replaced, so check
// accepts the new one from now on.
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
