package withdrawal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"holdfast"
	"holdfast/internal/locks/delivery"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/bubble"
	"holdfast/internal/wire"
)

// revocations collects what a registry revokes. left has what the grants leave behind, in this order, and nothing beyond
// its end.
type revocations struct {
	mu     sync.Mutex
	tokens []holdfast.Token
	left   []storeapi.RevokeResult
}

func (r *revocations) revoke(_ string, tokens []holdfast.Token) storeapi.RevokeResult {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tokens = append(r.tokens, tokens...)
	if len(r.left) == 0 {
		return storeapi.Revoked
	}
	left := r.left[0]
	r.left = r.left[1:]
	return left
}

const requestText = "request-of-billing"

var request = ID{"billing-7", idOf(requestText)}

func idOf(text string) wire.RequestID {
	id, err := wire.ReadRequestID("request", text)
	if err != nil {
		panic(err)
	}
	return id
}

var (
	errLocked  = holdfast.Locked(nil)
	errUnknown = holdfast.Unknown(holdfast.Unavailable(nil, "the answer was lost"))
)

func tokensOf(key string, version uint64) []holdfast.Token {
	return []holdfast.Token{{Key: key, Version: version}}
}

func withdraw(t *testing.T, r *Registry, id ID, scope ...storeapi.PrefixRule) bool {
	undone, uncertain := r.Withdraw(t.Context(), id, scope)
	return undone && !uncertain
}

func begin(t *testing.T, r *Registry, id ID, key string) (context.Context, *Request) {
	t.Helper()
	ctx, cancel := context.WithCancelCause(t.Context())
	q, err := r.Begin(id, holdfast.Keys(key), func() { cancel(ErrWithdrawn) })
	if err != nil {
		t.Fatalf("the request was refused: %v", err)
	}
	return ctx, q
}

func TestGrantThatDoesNotArriveIsRevokedOnce(t *testing.T) {
	for _, withdrawnBefore := range []bool{false, true} {
		var revoked revocations
		r := New(revoked.revoke)
		tokens := tokensOf("a", 1)
		if _, q := begin(t, r, request, "a"); q.End(tokens, nil) != nil {
			t.Fatal("the grant may not be answered")
		}
		if withdrawnBefore {
			withdraw(t, r, request)
		}
		r.RevokeUndelivered(delivery.Grant{UID: request.UID, Request: request.Request, Tokens: tokens})
		if !withdraw(t, r, request) {
			t.Error("the request has left something")
		}
		if len(revoked.tokens) != 1 {
			t.Errorf("withdrawn before: %v; revoked: %v", withdrawnBefore, revoked.tokens)
		}
	}
}

func TestWaitingRequestIsWithdrawn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		first, a := begin(t, r, request, "a")
		second, b := begin(t, r, request, "a") // a retry, sent before the first attempt got a response
		for ctx, q := range map[context.Context]*Request{first: a, second: b} {
			go func() {
				<-ctx.Done()
				if !errors.Is(context.Cause(ctx), error(ErrWithdrawn)) {
					t.Errorf("the request ended with %v", context.Cause(ctx))
				}
				time.Sleep(time.Second) // it leaves the queue
				q.End(nil, context.Cause(ctx))
			}()
		}
		began := time.Now()
		if !withdraw(t, r, request) {
			t.Error("no request was found")
		}
		if took := time.Since(began); took != time.Second {
			t.Errorf("the answer came after %v, want it when the requests have left the queue", took)
		}
		if len(revoked.tokens) > 0 {
			t.Errorf("revoked: %v", revoked.tokens)
		}
	})
}

func TestGrantAtTheMomentOfTheWithdrawalIsRevoked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		_, q := begin(t, r, request, "a")
		go withdraw(t, r, request)
		synctest.Wait()
		if err := q.End(tokensOf("a", 1), nil); err != error(ErrWithdrawn) {
			t.Errorf("the request is answered with %v", err)
		}
		synctest.Wait()
		if !slices.Equal(revoked.tokens, tokensOf("a", 1)) {
			t.Errorf("revoked: %v", revoked.tokens)
		}
	})
}

// The node that forwarded the request has lost the leader's response. The request may hold its
// keys, so the withdrawal must not report success.
func TestWithdrawnRequestWithUnknownOutcomeMayHoldItsKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := New(nil)
		ctx, q := begin(t, r, request, "a")
		go func() {
			<-ctx.Done()
			if refusal, _ := errors.AsType[*holdfast.Error](q.End(nil, errUnknown)); refusal == nil || !refusal.OutcomeUnknown {
				t.Errorf("the request is answered with %v", refusal)
			}
		}()
		if withdraw(t, r, request) {
			t.Error("the client was told that the request holds nothing")
		}
	})
}

// Each grant is revoked at most once. A second revocation could end a hold that another response
// delivers.
func TestAnsweredGrantIsRevokedOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		for version := range uint64(2) { // the request was repeated
			_, q := begin(t, r, request, "a")
			if q.End(tokensOf("a", version), nil) != nil {
				t.Error("the request may not be answered")
			}
		}
		time.Sleep(retention - 1)
		for range 2 { // the client retries, because it missed the first response
			if !withdraw(t, r, request) {
				t.Error("the request has left something")
			}
		}
		if want := slices.Concat(tokensOf("a", 0), tokensOf("a", 1)); !slices.Equal(revoked.tokens, want) {
			t.Errorf("revoked: %v, want %v", revoked.tokens, want)
		}
	})
}

// The client is told that nothing is left only if that is true of each attempt. What another call keeps does not count.
func TestWithdrawalSaysWhetherAnythingIsLeft(t *testing.T) {
	for name, test := range map[string]struct {
		before    error // of an earlier attempt
		left      []storeapi.RevokeResult
		withdrawn bool
	}{
		"released":                       {errLocked, []storeapi.RevokeResult{storeapi.Revoked}, true},
		"kept by another call":           {errLocked, []storeapi.RevokeResult{storeapi.StillHeld}, true},
		"another leader":                 {errLocked, []storeapi.RevokeResult{storeapi.RevokeUnknown}, false},
		"granted twice":                  {errLocked, []storeapi.RevokeResult{storeapi.StillHeld, storeapi.Revoked}, true},
		"granted by two leaders":         {errLocked, []storeapi.RevokeResult{storeapi.RevokeUnknown, storeapi.StillHeld}, false},
		"an earlier answer was lost":     {errUnknown, []storeapi.RevokeResult{storeapi.StillHeld}, false},
		"an earlier client disconnected": {ErrDisconnected, []storeapi.RevokeResult{storeapi.StillHeld}, true},
		"the client disconnected":        {ErrDisconnected, nil, true},
		"perhaps with a grant":           {holdfast.Unknown(ErrDisconnected), nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			revoked := revocations{left: test.left}
			r := New(revoked.revoke)
			_, earlier := begin(t, r, request, "a")
			earlier.End(nil, test.before)
			for i := range test.left {
				_, q := begin(t, r, request, "a")
				q.End(tokensOf("a", uint64(i)), nil)
			}
			if withdrawn := withdraw(t, r, request); withdrawn != test.withdrawn {
				t.Errorf("withdrawn: %v", withdrawn)
			}
		})
	}
}

func TestRequestAfterItsWithdrawalIsRefusedForAMinute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := New(nil)
		if withdraw(t, r, request) {
			t.Error("a request was found before there was one")
		}
		time.Sleep(retention - 1)
		if _, err := r.Begin(request, holdfast.Keys("a"), nil); !errors.Is(err, error(ErrWithdrawn)) {
			t.Errorf("got %v, want it refused", err)
		}
		_, other := begin(t, r, ID{"another", request.Request}, "a")
		other.End(nil, errLocked)
		time.Sleep(time.Nanosecond)
		_, q := begin(t, r, request, "a")
		q.End(nil, errLocked)
		if len(r.records) > 0 || r.size != 0 {
			t.Errorf("%d records are left, of %d bytes", len(r.records), r.size)
		}
	})
}

// The id of another caller's request is not a way to end it.
func TestWithdrawalBeyondItsScope(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		scope := storeapi.Scope{{Prefix: "mine/secret/"}, {Prefix: "mine/", Allowed: true}, {Prefix: ""}}
		_, answered := begin(t, r, request, "a")
		answered.End(tokensOf("a", 1), nil)
		ctx, q := begin(t, r, request, "mine/secret/a")
		if withdraw(t, r, request, scope...) || ctx.Err() != nil || len(revoked.tokens) > 0 {
			t.Errorf("withdrawn: %v, revoked: %v", ctx.Err(), revoked.tokens)
		}
		if q.End(tokensOf("mine/secret/a", 2), nil) != nil {
			t.Error("the request may not be answered")
		}
		if _, err := r.Begin(request, holdfast.Keys("mine/a"), nil); !errors.Is(err, error(ErrWithdrawn)) {
			t.Errorf("within the scope: %v", err)
		}
	})
}

func TestMemoryIsBounded(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var revoked revocations
		r := New(revoked.revoke)
		id := func(i int) ID { return ID{"u", idOf(fmt.Sprintf("request-%08d", i))} }
		key := strings.Repeat("k", holdfast.MaxKey)
		const many = 50_000
		for i := range many {
			_, q := begin(t, r, id(i), key)
			q.End(tokensOf(key, 1), nil)
		}
		if r.size > 2*maxRetainedBytes || len(r.records) != r.idle.Len() {
			t.Errorf("%d bytes in %d records, of which %d expire", r.size, len(r.records), r.idle.Len())
		}
		if withdraw(t, r, id(0)) || !withdraw(t, r, id(many-1)) {
			t.Error("the oldest must be forgotten first")
		}
		time.Sleep(retention)
		r.evict(time.Now())
		if len(r.records) != 0 || r.size != 0 {
			t.Errorf("%d records are left, of %d bytes", len(r.records), r.size)
		}
	})
}
