package withdrawal

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/test/bubble"
)

// grantBriefly simulates a request that is granted immediately.
func grantBriefly(t *testing.T, r *Registry, id ID, tokens []holdfast.Token) error {
	t.Helper()
	b, err := r.BeginFast(id, holdfast.Keys(tokens[0].Key))
	if err != nil {
		return err
	}
	return r.EndFast(&b, tokens, nil)
}

// withdrawn withdraws a request, and reports whether it has left nothing.
func withdrawn(r *Registry, id ID) bool {
	undone, uncertain := r.Withdraw(context.Background(), id, nil)
	return undone && !uncertain
}

func TestBriefRequestsAreWithdrawn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		for i, uid := range []string{request.UID, "another"} { // with the same id
			if err := grantBriefly(t, r, ID{uid, request.Request}, tokensOf("a", uint64(i+1))); err != nil {
				t.Fatal(err)
			}
		}
		if !withdrawn(r, request) || !slices.Equal(revoked.tokens, tokensOf("a", 1)) {
			t.Errorf("revoked: %v", revoked.tokens)
		}
		if err := grantBriefly(t, r, request, tokensOf("a", 3)); err != error(ErrWithdrawn) {
			t.Errorf("a request after its withdrawal: %v", err)
		}
		several := append(tokensOf("", 1), tokensOf(strings.Repeat("k", holdfast.MaxKey), holdfast.VersionEnd-1)...)
		if err := grantBriefly(t, r, ID{request.UID, idOf("several-keys-at-once")}, several); err != nil {
			t.Fatal(err)
		}
		if !withdrawn(r, ID{request.UID, idOf("several-keys-at-once")}) || !slices.Equal(revoked.tokens, append(tokensOf("a", 1), several...)) {
			t.Errorf("revoked: %v, want %v at the end", revoked.tokens, several)
		}
		revoked.tokens = tokensOf("a", 1)
		r.RevokeUndelivered(delivery.Grant{UID: "another", Request: request.Request, Tokens: tokensOf("a", 2)})
		if !slices.Equal(revoked.tokens, append(tokensOf("a", 1), tokensOf("a", 2)...)) {
			t.Errorf("revoked: %v", revoked.tokens)
		}
	})
}

// The withdrawal comes while the request is carried out.
func TestWithdrawalWaitsForABriefRequest(t *testing.T) {
	for _, queued := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			var revoked revocations
			r := New(revoked.revoke)
			b, err := r.BeginFast(request, holdfast.Keys("a"))
			if err != nil {
				t.Fatal(err)
			}
			answer := make(chan bool, 1)
			go func() { answer <- withdrawn(r, request) }()
			time.Sleep(time.Second)
			end := func() error { return r.EndFast(&b, tokensOf("a", 1), nil) }
			if queued {
				cancelled := false
				q := r.Promote(&b, func() { cancelled = true })
				if !cancelled {
					t.Error("the request stays in the queue")
				}
				end = func() error { return q.End(tokensOf("a", 1), nil) }
			}
			if err := end(); err != error(ErrWithdrawn) {
				t.Errorf("queued %v: answered with %v", queued, err)
			}
			if !<-answer || !slices.Equal(revoked.tokens, tokensOf("a", 1)) {
				t.Errorf("queued %v: revoked %v", queued, revoked.tokens)
			}
		})
	}
}

func TestMemoryForBriefRequestsIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		id := func(i int) ID { return ID{"u", idOf(fmt.Sprintf("request-%08d", i))} }
		key := strings.Repeat("k", holdfast.MaxKey)
		const many = 50_000
		for i := range many {
			if err := grantBriefly(t, r, id(i), tokensOf(key, 1)); err != nil {
				t.Fatal(err)
			}
		}
		size := 0
		for _, c := range r.fast.chunks {
			size += cap(c.data)
		}
		if size > maxFastGrantBytes {
			t.Errorf("%d bytes", size)
		}
		if withdrawn(r, id(0)) || !withdrawn(r, id(many-1)) {
			t.Error("the oldest must be forgotten first")
		}
		time.Sleep(2 * retention)
		chunks := len(r.fast.chunks)
		for i := range many / 10 {
			grantBriefly(t, r, id(i), tokensOf(key, 2))
		}
		if len(r.fast.chunks) > chunks {
			t.Errorf("%d chunks became %d", chunks, len(r.fast.chunks))
		}
	})
}
