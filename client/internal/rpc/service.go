package rpc

import (
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"holdfast"
)

// headerService has the ID of the service to which a server belongs: all servers that share one state have the same one.
const headerService = "Holdfast-Service"

// service is the one that a Caller uses: the first that it has seen. Two separate servers would look like a cluster until the first
// one restarts. Then the holds would be lost, and other programs would get them at the second one.
type service struct {
	mu        sync.Mutex
	id        string   // empty until a server has told one
	addresses []string // where it was seen
}

// isNew reports whether a service is known, but not at this address.
func (s *service) isNew(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.id != "" && !slices.Contains(s.addresses, address)
}

// check returns a failure if the answer of the server at an address comes from another service. If the known one was at the same
// address, it was replaced, and the Caller goes on with the new one.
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
	e := holdfast.Unavailable(nil, "%s belongs to another lock service than %s: several servers must be one cluster or share one Redis",
		address, s.addresses[0])
	e.RetryAfter = 0
	return &failure{Error: e, retry: true, permanent: true}
}
