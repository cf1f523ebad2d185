package raftstore

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/locks/storeapi"
	"holdfast/internal/platform/timing"
)

const (
	announceTimeout       = time.Minute // how long to keep retrying a node that does not respond
	announceRetryInterval = time.Second // delay between two attempts

	// maxAnnouncementsInFlight limits concurrent announcements. Messages beyond it are dropped.
	maxAnnouncementsInFlight = 4096
)

// announcer broadcasts messages to all other nodes and dispatches the messages that they send.
type announcer struct {
	handler  func(ctx context.Context, message []byte) bool // nil until OnAnnouncement is called
	inFlight chan struct{}                                  // semaphore of size maxAnnouncementsInFlight

	mu    sync.Mutex
	nodes byMember[*nodeClient]
}

// OnAnnouncement implements [storeapi.Store].
func (s *Store) OnAnnouncement(handler func(ctx context.Context, message []byte) bool) (others bool) {
	s.announcer.mu.Lock()
	defer s.announcer.mu.Unlock()
	s.announcer.handler = storeapi.CombineHandlers(s.announcer.handler, handler)
	return s.peers != nil
}

// Announce implements [storeapi.Store]. Delivery continues in the background after ctx is done.
func (s *Store) Announce(ctx context.Context, message []byte) bool {
	if s.peers == nil {
		return false
	}
	timeout := announceTimeout
	if storeapi.RetryPolicyOf(ctx) == storeapi.NoRetry {
		timeout = announceRetryInterval / 2
	}
	nodes := s.otherNodes()
	results := make(chan bool, len(nodes))
	sent := 0
	for _, node := range nodes {
		select {
		case s.announcer.inFlight <- struct{}{}:
		default:
			continue
		}
		sent++
		go func() {
			defer func() { <-s.announcer.inFlight }()
			results <- s.announceTo(node, message, timeout)
		}()
	}
	handled := false
	for range sent {
		select {
		case ok := <-results:
			handled = handled || ok
		case <-ctx.Done():
			return handled
		}
	}
	return handled
}

// announceTo sends message to node, retrying for up to timeout until the node responds. It
// reports whether the node's announcement handler returned true.
func (s *Store) announceTo(node *nodeClient, message []byte, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(node.closing, timeout)
	defer cancel()
	for {
		body, status, err := node.post(ctx, announcePath, json.RawMessage(message))
		if err == nil {
			return status == http.StatusOK && string(body) == "true"
		}
		if !timing.Sleep(ctx, announceRetryInterval) {
			return false
		}
	}
}

// otherNodes returns a client for every other member. Clients are cached until their member leaves
// or the store closes.
func (s *Store) otherNodes() []*nodeClient {
	a := &s.announcer
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.nodes.update(s.ctx, s.members.others(), func(ctx context.Context, member raft.Server) *nodeClient {
		node := newNodeClient(s.peers, member.Address, maxAnnouncementDials)
		context.AfterFunc(ctx, node.close)
		return node
	})
}

func (l LocalLeader) serveAnnouncement(w http.ResponseWriter, r *http.Request) {
	message, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxInternalBody))
	if err != nil {
		writeError(w, err)
		return
	}
	a := &l.s.announcer
	a.mu.Lock()
	handler := a.handler
	a.mu.Unlock()
	io.WriteString(w, strconv.FormatBool(handler != nil && handler(r.Context(), message)))
}
