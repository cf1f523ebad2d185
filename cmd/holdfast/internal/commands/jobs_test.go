package commands

import (
	"context"
	"net/http/httptest"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/internal/http/api"
	"holdfast/internal/locks/jobs"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
)

// readJobsFrom runs the query of "holdfast jobs" against servers.
func readJobsFrom(t *testing.T, servers ...string) (summary holdfast.Jobs) {
	t.Helper()
	command := &Jobs{Limit: 10, JSONFlags: connect.JSONFlags{Flags: connect.Flags{Server: servers, Patience: time.Minute}}}
	err := command.Call(func(ctx context.Context, locks *client.Client) (err error) {
		summary, _, err = command.read(ctx, locks, int(command.Limit))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return summary
}

// storeWithFailure returns a store in which a run on key has failed with status 3.
func storeWithFailure(t *testing.T, key string) *memory.Store {
	store := memory.New()
	t.Cleanup(func() { store.Close() })
	req := holdfast.LockRequest{UID: "web-1/7/once-a", Keys: holdfast.Keys(key), Exp: time.Hour, Note: jobs.StatusNote(3, "")}
	if _, err := store.Lock(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	return store
}

// partialStore reports its jobs as partial, as the Redis backend does.
type partialStore struct{ storeapi.Store }

func (s partialStore) Jobs(ctx context.Context, req holdfast.JobsRequest, visible storeapi.Scope) (holdfast.Jobs, error) {
	summary, err := s.Store.Jobs(ctx, req, visible)
	summary.Partial = true
	return summary, err
}

func TestJobsMergeServersWithPartialHistories(t *testing.T) {
	var urls []string
	for _, key := range []string{"report/1", "billing/1"} {
		server := httptest.NewServer(api.New(partialStore{storeWithFailure(t, key)}, api.Options{}))
		defer server.Close()
		urls = append(urls, server.URL)
	}
	got := readJobsFrom(t, urls...)
	if len(got.Jobs) != 2 || got.Jobs[0].Name != "billing" || got.Jobs[1].Name != "report" || got.Failing != 2 || !got.Partial {
		t.Errorf("got %+v, want a partial list of billing and report, both failing", got)
	}
}

// staleStore reports its jobs as stale, as a node without a leader does.
type staleStore struct{ storeapi.Store }

func (s staleStore) Jobs(ctx context.Context, req holdfast.JobsRequest, visible storeapi.Scope) (holdfast.Jobs, error) {
	summary, err := s.Store.Jobs(ctx, req, visible)
	jobs.MarkStale(&summary)
	return summary, err
}

func TestCheckDoesNotTrustAStaleNode(t *testing.T) {
	stale := httptest.NewServer(api.New(staleStore{storeWithFailure(t, "report/1")}, api.Options{}))
	defer stale.Close()
	fresh := httptest.NewServer(api.New(storeWithFailure(t, "other/1"), api.Options{}))
	defer fresh.Close()
	command := &Jobs{Check: true, Limit: 10, Prefix: "report/"}
	command.Server = []string{stale.URL}
	if err := command.Run(); err == nil || exit.Status(err) != exit.Unavailable {
		t.Errorf("with only a stale node: got %v, want the status %d", err, exit.Unavailable)
	}
	command.Server = append(command.Server, fresh.URL)
	if err := command.Run(); err != nil {
		t.Errorf("with a node that is up to date: got %v, want no error", err)
	}
}
