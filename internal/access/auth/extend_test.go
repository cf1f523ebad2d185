package auth

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

func TestExtendWithoutTokensSkipsForbiddenKeys(t *testing.T) {
	h := newGuardedStore(t)
	mine, both := h.addCaller("mine", "", "a/=lock", "c/=lock"), h.addCaller("both", "", all)
	for i := range holdfast.MaxPage + 1 {
		hold(t, both, "u", fmt.Sprintf("a/%04d", i))
	}
	for _, uid := range []string{"t", "u"} {
		ask := []holdfast.Ask{{Key: "a/shared", Mode: holdfast.Shared}}
		if _, err := both.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: ask, Exp: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	hold(t, both, "u", "b/1")
	hold(t, both, "u", "c/1")
	hold(t, both, "other", "a/other")
	got, err := mine.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Exp: time.Hour})
	if err != nil || len(got.Tokens) != holdfast.MaxPage+3 || got.Lost != nil || got.Exp < time.Hour/2 {
		t.Fatalf("%d tokens, lost %v, exp %v, %v", len(got.Tokens), got.Lost, got.Exp, err)
	}
	for _, token := range got.Tokens {
		if strings.HasPrefix(token.Key, "b/") || token.Key == "a/other" {
			t.Errorf("extended %v, which is forbidden or of another owner", token)
		}
	}
	left := func(key string) time.Duration {
		lock, err := h.store.Get(t.Context(), key)
		if err != nil || len(lock.Holders) != 1 {
			t.Fatal(lock, err)
		}
		return lock.Holders[0].Exp
	}
	if left("b/1") > time.Minute || left("c/1") < time.Hour/2 || left("a/other") > time.Minute {
		t.Errorf("time left: b/1 %v, c/1 %v, a/other %v; want only c/1 to be extended", left("b/1"), left("c/1"), left("a/other"))
	}
}

// failing is a service whose first Extend succeeds and whose later ones fail as unavailable.
type failing struct {
	storeapi.Store
	extended int
	down     bool // List fails too
}

func (f *failing) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	if f.down {
		return holdfast.Page{}, holdfast.Unavailable(nil, "no leader")
	}
	return f.Store.List(ctx, req)
}

func (f *failing) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	if f.extended++; f.extended > 1 {
		return holdfast.Extension{}, holdfast.Unavailable(nil, "no leader")
	}
	return f.Store.Extend(ctx, req)
}

// If a caller may extend only some of the holds, they are extended in parts. A later part may fail after
// an earlier one has succeeded.
func TestPartialExtensionHasAnUnknownOutcome(t *testing.T) {
	h := newGuardedStore(t)
	free := h.addCaller("free", "", all)
	some := h.addCaller("some", "", "k=lock")
	service := &failing{Store: h.store}
	some.Store = Guard(service)
	for i := range holdfast.MaxKeys + 1 {
		hold(t, free, "u", fmt.Sprint("k", i))
	}
	_, err := some.Extend(t.Context(), holdfast.ExtendRequest{UID: "u"})
	if refusal, ok := err.(*holdfast.Error); !ok || !refusal.OutcomeUnknown {
		t.Errorf("after one part: got %#v, want an unknown outcome", err)
	}
	_, err = some.Extend(t.Context(), holdfast.ExtendRequest{UID: "u"})
	if refusal, ok := err.(*holdfast.Error); !ok || refusal.OutcomeUnknown {
		t.Errorf("after no part: got %#v, want a known outcome", err)
	}
	service.down = true
	_, err = some.Extend(t.Context(), holdfast.ExtendRequest{UID: "u"})
	if refusal, ok := err.(*holdfast.Error); !ok || refusal.OutcomeUnknown {
		t.Errorf("after a failed list: got %#v, want a known outcome", err)
	}
}

// partial is a service whose successive extensions return the given TTLs. Zero means that the holds
// have just expired.
type partial struct {
	storeapi.Store
	exps []time.Duration
}

func (f *partial) Extend(_ context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	exp := f.exps[0]
	f.exps = f.exps[1:]
	if exp == 0 {
		return holdfast.Extension{Lost: req.Tokens}, nil
	}
	return holdfast.Extension{Tokens: req.Tokens, Exp: exp}, nil
}

func TestExtensionInPartsAnswersTheEarliestDeadline(t *testing.T) {
	h := newGuardedStore(t)
	free := h.addCaller("free", "", all)
	some := h.addCaller("some", "", "k=lock")
	for i := range holdfast.MaxKeys + 1 {
		hold(t, free, "u", fmt.Sprint("k", i))
	}
	for _, test := range []struct{ first, second, want time.Duration }{
		{0, time.Hour, time.Hour},
		{time.Hour, 0, time.Hour},
		{time.Hour, 2 * time.Hour, time.Hour},
		{2 * time.Hour, time.Hour, time.Hour},
		{0, 0, 0},
	} {
		some.Store = Guard(&partial{h.store, []time.Duration{test.first, test.second}})
		got, err := some.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Exp: 2 * time.Hour})
		extended := 0
		if test.first > 0 {
			extended += holdfast.MaxKeys
		}
		if test.second > 0 {
			extended++
		}
		if err != nil || len(got.Tokens) != extended || got.Exp != test.want {
			t.Errorf("%v and %v: %d extended, not %d, %v left, %v", test.first, test.second, len(got.Tokens), extended, got.Exp, err)
		}
	}
}

// If the caller may not lock all keys, every response has Restricted set. Setting it only when keys
// were skipped would reveal that the owner holds hidden keys.
func TestRestrictedExtensionIsMarked(t *testing.T) {
	h := newGuardedStore(t)
	free := h.addCaller("free", "", all)
	some := h.addCaller("some", "", "mine/=lock", "seen/=list")
	none := h.addCaller("none", "", "=list,check,watch,force")
	for _, uid := range []string{"only-mine", "more"} {
		hold(t, free, uid, "mine/"+uid)
	}
	hold(t, free, "more", "seen/1")
	hold(t, free, "more", "hidden/1")
	for uid, skipped := range map[string]string{"only-mine": "", "more": "seen/1", "without holds": ""} {
		got, err := some.Extend(t.Context(), holdfast.ExtendRequest{UID: uid, Exp: time.Hour})
		names := ""
		for _, token := range got.Skipped {
			names += token.Key
		}
		if err != nil || !got.Restricted || names != skipped || len(got.Lost) > 0 {
			t.Errorf("%s: %+v, %v", uid, got, err)
		}
	}
	if got, err := free.Extend(t.Context(), holdfast.ExtendRequest{UID: "more"}); err != nil || got.Restricted || len(got.Tokens) != 3 {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := none.Extend(t.Context(), holdfast.ExtendRequest{UID: "more"}); holdfast.ErrorCode(err) != holdfast.CodeForbidden {
		t.Errorf("without the right to lock any key: %v", err)
	}
}
