//go:build unix

package run

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
)

// awayAtCheck is a service that stops renewing holds at the first Check, until the client considers
// its hold lost. The hold itself stays on the server.
type awayAtCheck struct {
	storeapi.Store
	away     atomic.Bool
	extended chan struct{}
}

func (s *awayAtCheck) Check(ctx context.Context, keys []string) (bool, error) {
	s.away.Store(true)
	if _, err := s.Store.Extend(ctx, holdfast.ExtendRequest{UID: "a", Exp: time.Hour}); err != nil {
		return false, err
	}
	time.Sleep(2 * shortestExp)
	s.away.Store(false)
	<-s.extended
	<-s.extended // a second renewal shows that the client has received the response to the first
	return s.Store.Check(ctx, keys)
}

func (s *awayAtCheck) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	if s.away.Load() {
		return holdfast.Extension{}, holdfast.Unavailable(nil, "away")
	}
	defer func() {
		select {
		case s.extended <- struct{}{}:
		default:
		}
	}()
	return s.Store.Extend(ctx, req)
}

// The command would get a signal at once.
func TestCommandIsNotStartedAfterTheLossOfItsHold(t *testing.T) {
	store := memory.New()
	defer store.Close()
	server := httptest.NewServer(api.New(&awayAtCheck{Store: store, extended: make(chan struct{}, 1)}, api.Options{}))
	defer server.Close()
	locks, err := client.New(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer locks.Close()
	ran := filepath.Join(t.TempDir(), "ran")
	command := &Command{Key: []string{"x"}, Exp: shortestExp, Done: 3600e9, Quiet: true, Command: []string{"touch", ran}, owner: "a"}
	path, err := lookCommand("touch")
	if err != nil {
		t.Fatal(err)
	}
	err = command.runWithLock(locks, path)
	if _, missing := os.Stat(ran); exit.Status(err) != exit.Lost || missing == nil {
		t.Errorf("status %d, %v; the command has run: %t", exit.Status(err), err, missing == nil)
	}
}
