package auth

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
	"holdfast/internal/test/bubble"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/servicetest"
)

// asCaller is a guarded store whose requests all come from one caller.
type asCaller struct {
	storeapi.Store
	caller *Caller
}

func (a asCaller) Lock(ctx context.Context, req holdfast.LockRequest) (holdfast.Grant, error) {
	return a.Store.Lock(WithCaller(ctx, a.caller), req)
}
func (a asCaller) Unlock(ctx context.Context, req holdfast.UnlockRequest) ([]string, error) {
	return a.Store.Unlock(WithCaller(ctx, a.caller), req)
}
func (a asCaller) Extend(ctx context.Context, req holdfast.ExtendRequest) (holdfast.Extension, error) {
	return a.Store.Extend(WithCaller(ctx, a.caller), req)
}
func (a asCaller) Transact(ctx context.Context, t storeapi.Transaction) (storeapi.TransactionResult, error) {
	return a.Store.Transact(WithCaller(ctx, a.caller), t)
}
func (a asCaller) Check(ctx context.Context, keys []string) (bool, error) {
	return a.Store.Check(WithCaller(ctx, a.caller), keys)
}
func (a asCaller) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	return a.Store.List(WithCaller(ctx, a.caller), req)
}
func (a asCaller) Get(ctx context.Context, key string) (holdfast.Lock, error) {
	return a.Store.Get(WithCaller(ctx, a.caller), key)
}
func (a asCaller) GetLimited(ctx context.Context, key string, limit int) (holdfast.Lock, error) {
	return a.Store.GetLimited(WithCaller(ctx, a.caller), key, limit)
}
func (a asCaller) GetMulti(ctx context.Context, keys []string) ([]holdfast.Lock, error) {
	return a.Store.GetMulti(WithCaller(ctx, a.caller), keys)
}
func (a asCaller) History(ctx context.Context, req holdfast.HistoryRequest, _ storeapi.Scope) (holdfast.History, error) {
	return a.Store.History(WithCaller(ctx, a.caller), req, nil)
}
func (a asCaller) Contention(ctx context.Context, from time.Time, limit int, _ storeapi.Scope) (holdfast.Contention, error) {
	return a.Store.Contention(WithCaller(ctx, a.caller), from, limit, nil)
}
func (a asCaller) Jobs(ctx context.Context, req holdfast.JobsRequest, _ storeapi.Scope) (holdfast.Jobs, error) {
	return a.Store.Jobs(WithCaller(ctx, a.caller), req, nil)
}
func (a asCaller) Force(ctx context.Context, req holdfast.ForceRequest) ([]holdfast.Released, error) {
	return a.Store.Force(WithCaller(ctx, a.caller), req)
}
func (a asCaller) Watch(ctx context.Context, req holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	return a.Store.Watch(WithCaller(ctx, a.caller), req)
}

// guardedStore is a store with access control, and its callers.
type guardedStore struct {
	t     testing.TB
	store *memory.Store
	file  *File
	ring  *Keyring
}

func newGuardedStore(t testing.TB) *guardedStore {
	h := &guardedStore{t: t, store: memory.New(), file: new(File)}
	t.Cleanup(func() { h.store.Close() })
	h.ring = NewKeyring(h.file)
	return h
}

// addCaller adds a caller with grants of the form PREFIX=VERB,VERB, and returns the store as that
// caller sees it.
func (h *guardedStore) addCaller(name, uid string, grants ...string) asCaller {
	h.t.Helper()
	e := Entry{Name: name, Certificate: name, UID: uid}
	for _, grant := range grants {
		prefix, words, _ := strings.Cut(grant, "=")
		verbs, err := ParseVerbs(strings.FieldsFunc(words, func(r rune) bool { return r == ',' }))
		if err != nil {
			h.t.Fatal(err)
		}
		e.Grants = append(e.Grants, Grant{prefix, verbs})
	}
	if err := h.file.Add(e); err != nil {
		h.t.Fatal(err)
	}
	h.ring.Replace(h.file)
	return asCaller{Guard(servicetest.Pipelined{Store: h.store}), h.ring.Certificate(name)}
}

const all = "=lock,check,list,watch,force"

// A caller with all permissions gets the same responses as without access control. The second
// caller is denied one unused prefix, so that its lists and events go through the filtering code.
func TestConformance(t *testing.T) {
	needs.Integration(t)
	servicetest.Run(t, func(t *testing.T) servicetest.Target {
		h := newGuardedStore(t)
		return servicetest.NewTarget(h.addCaller("free", "", all), h.addCaller("filtered", "", all, "no key begins so="))
	})
}

func TestEachVerbAllowsOnlyItsCalls(t *testing.T) {
	ctx := t.Context()
	calls := []struct {
		verb string
		call func(s asCaller, key string) error
	}{
		{"lock", func(s asCaller, key string) error {
			_, err := s.Lock(ctx, holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key)})
			return err
		}},
		{"lock", func(s asCaller, key string) error {
			_, err := s.Unlock(ctx, holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: key, Version: 1}}})
			return err
		}},
		{"lock", func(s asCaller, key string) error {
			_, err := s.Extend(ctx, holdfast.ExtendRequest{UID: "u", Tokens: []holdfast.Token{{Key: key, Version: 1}}})
			return err
		}},
		{"check", func(s asCaller, key string) error { _, err := s.Check(ctx, []string{key}); return err }},
		{"list", func(s asCaller, key string) error { _, err := s.Get(ctx, key); return err }},
		{"list", func(s asCaller, key string) error { _, err := s.GetMulti(ctx, []string{key}); return err }},
		{"list", func(s asCaller, key string) error {
			_, err := s.List(ctx, holdfast.ListRequest{Prefix: key})
			return err
		}},
		{"watch", func(s asCaller, key string) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			_, err := s.Watch(ctx, holdfast.WatchRequest{Prefix: key})
			return err
		}},
		{"force", func(s asCaller, key string) error {
			_, err := s.Force(ctx, holdfast.ForceRequest{Key: key})
			return err
		}},
	}
	h := newGuardedStore(t)
	for _, verb := range (^Verbs(0)).Words() {
		prefix := "a/"
		if verb == "admin" || verb == "metrics" {
			prefix = ""
		}
		s := h.addCaller(verb, "", prefix+"="+verb)
		for i, call := range calls {
			if err := call.call(s, "a/x"); (err == nil) != (verb == call.verb) {
				t.Errorf("with %s, call %d, which needs %s: %v", verb, i, call.verb, err)
			}
			err := call.call(s, "b/x")
			if holdfast.ErrorCode(err) != holdfast.CodeForbidden || !strings.Contains(err.Error(), `"b/x"`) {
				t.Errorf("with %s, call %d on another key: %v", verb, i, err)
			}
		}
	}
	anonymous := asCaller{Guard(h.store), nil}
	unknown := &Caller{ring: h.ring}
	for i, call := range calls {
		for _, s := range []asCaller{anonymous, {Guard(h.store), unknown}} {
			if err := call.call(s, "a/x"); holdfast.ErrorCode(err) != holdfast.CodeUnauthenticated {
				t.Errorf("call %d of %v: %v", i, s.caller, err)
			}
		}
	}
	if _, err := Guard(h.store).Get(ctx, "a/x"); holdfast.ErrorCode(err) != holdfast.CodeUnauthenticated {
		t.Errorf("without a caller: %v", err)
	}
}

func TestOneForbiddenKeyRefusesTheRequest(t *testing.T) {
	h := newGuardedStore(t)
	s := h.addCaller("some", "", "a/=lock,check", "a/not/=")
	tokens := []holdfast.Token{{Key: "a/x", Version: 1}, {Key: "a/not/x", Version: 1}}
	_, lock := s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("a/x", "a/not/x")})
	_, unlock := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: tokens})
	_, extend := s.Extend(t.Context(), holdfast.ExtendRequest{UID: "u", Tokens: tokens})
	_, update := servicetest.Update(t.Context(), s, []storeapi.Update{{UID: "u", Token: tokens[0]}, {UID: "u", Token: tokens[1], Release: true}})
	_, check := s.Check(t.Context(), []string{"a/x", "a/not/x"})
	for i, err := range []error{lock, unlock, extend, update, check} {
		if holdfast.ErrorCode(err) != holdfast.CodeForbidden || !strings.Contains(err.Error(), `key "a/not/x"`) {
			t.Errorf("%d: %v", i, err)
		}
	}
	if page, err := h.store.List(t.Context(), holdfast.ListRequest{}); err != nil || len(page.Locks) > 0 {
		t.Errorf("locked %v, %v", page, err)
	}
}

func TestMalformedRequestIsInvalidNotForbidden(t *testing.T) {
	s := newGuardedStore(t).addCaller("none", "")
	_, lock := s.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys("\x00")})
	_, unlock := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: "u", Tokens: []holdfast.Token{{Key: "\x00"}}})
	_, extend := s.Extend(t.Context(), holdfast.ExtendRequest{})
	_, check := s.Check(t.Context(), []string{"\x00"})
	_, get := s.Get(t.Context(), "")
	_, list := s.List(t.Context(), holdfast.ListRequest{Limit: -1})
	_, watch := s.Watch(t.Context(), holdfast.WatchRequest{UID: "\x00"})
	_, force := s.Force(t.Context(), holdfast.ForceRequest{})
	for i, err := range []error{lock, unlock, extend, check, get, list, watch, force} {
		if holdfast.ErrorCode(err) != holdfast.CodeInvalid {
			t.Errorf("%d: %v", i, err)
		}
	}
}

func TestUIDsWithoutThePrefixAreRefused(t *testing.T) {
	h := newGuardedStore(t)
	s := h.addCaller("billing", "billing-", all)
	for uid, allowed := range map[string]bool{"billing-1": true, "billing-": true, "billing": false, "web-1": false, "b": false} {
		_, lock := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: []holdfast.Ask{{Key: "k", Mode: holdfast.Shared}}})
		_, unlock := s.Unlock(t.Context(), holdfast.UnlockRequest{UID: uid, Tokens: []holdfast.Token{{Key: "k", Version: 1}}})
		_, extend := s.Extend(t.Context(), holdfast.ExtendRequest{UID: uid})
		_, update := servicetest.Update(t.Context(), s, []storeapi.Update{{UID: uid, Token: holdfast.Token{Key: "k", Version: 1}, Release: true}})
		for i, err := range []error{lock, unlock, extend, update} {
			if allowed != (err == nil) || !allowed && (holdfast.ErrorCode(err) != holdfast.CodeForbidden || !strings.Contains(err.Error(), uid)) {
				t.Errorf("%q, %d: %v", uid, i, err)
			}
		}
	}
}

func hold(t testing.TB, s storeapi.Store, uid string, keys ...string) {
	t.Helper()
	if _, err := s.Lock(t.Context(), holdfast.LockRequest{UID: uid, Keys: holdfast.Keys(keys...), Exp: time.Minute}); err != nil {
		t.Fatal(err)
	}
}

// All pages of a list together have exactly the allowed keys. Page.Next is an allowed key, too.
func TestListShowsOnlyAllowedKeys(t *testing.T) {
	store := memory.New()
	defer store.Close()
	keys := everyKey("ab", 4)
	for _, key := range keys {
		if _, err := store.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	rapid.Check(t, func(r *rapid.T) {
		g := drawGrants(r)
		prefix := rapid.StringMatching("[ab]{0,2}").Draw(r, "prefix")
		limit := rapid.IntRange(1, 9).Draw(r, "limit")
		var want, got []string
		for _, key := range keys {
			if strings.HasPrefix(key, prefix) && g.allow(List, key) {
				want = append(want, key)
			}
		}
		ring := NewKeyring(&File{Entries: []Entry{{Name: "n", Certificate: "c", Grants: g}}})
		ctx := WithCaller(t.Context(), ring.Certificate("c"))
		req := holdfast.ListRequest{Prefix: prefix, Limit: limit}
		for more := true; more; more = req.After != "" {
			page, err := Guard(store).List(ctx, req)
			if holdfast.ErrorCode(err) == holdfast.CodeForbidden && len(want) == 0 {
				return
			}
			if err != nil {
				r.Fatal(err)
			}
			for _, lock := range page.Locks {
				got = append(got, lock.Key)
			}
			if req.After = page.Next; page.Next != "" && !g.allow(List, page.Next) {
				r.Fatalf("next is %q, which the caller may not list", page.Next)
			}
		}
		if !slices.Equal(got, want) {
			r.Fatalf("listed %q\nwant   %q", got, want)
		}
	})
}

// An empty list would say that there are no locks.
func TestListWithoutAnyAllowedKeyIsForbidden(t *testing.T) {
	s := newGuardedStore(t).addCaller("some", "", "a/=lock")
	_, list := s.List(t.Context(), holdfast.ListRequest{})
	_, watch := s.Watch(t.Context(), holdfast.WatchRequest{})
	for i, err := range []error{list, watch} {
		if holdfast.ErrorCode(err) != holdfast.CodeForbidden {
			t.Errorf("%d: %v", i, err)
		}
	}
}

func TestListSkipsForbiddenPrefixAtOnce(t *testing.T) {
	long := strings.Repeat("b", holdfast.MaxKey-5)
	for name, test := range map[string]struct {
		grants    []string
		forbidden string   // the prefix of the many forbidden keys
		allowed   []string // the keys that the list must return
	}{
		"one exception":             {[]string{"=list", "b/="}, "b/", []string{"a", "c"}},
		"a grant in the exception":  {[]string{"=list", "b/=", "b/mine/=list"}, "b/", []string{"b/mine/x", "c"}},
		"an exception in the grant": {[]string{"=list", "b/=", "b/mine/=list", "b/mine/not/="}, "b/mine/not/", []string{"b/mine/x", "c"}},
		"a long prefix":             {[]string{"=list", long + "="}, long, []string{"a", "c"}},
		"the greatest character":    {[]string{"=list", "b/="}, "b/\U0010FFFF", []string{"a", "c"}},
	} {
		t.Run(name, func(t *testing.T) {
			listCalls := func(forbiddenKeys int) int {
				h := newGuardedStore(t)
				caller := h.addCaller("some", "", test.grants...).caller
				for i := range forbiddenKeys {
					hold(t, h.store, "u", fmt.Sprint(test.forbidden, i))
				}
				hold(t, h.store, "u", test.allowed...)
				counted := &countingStore{Store: h.store}
				page, err := asCaller{Guard(counted), caller}.List(t.Context(), holdfast.ListRequest{Limit: 2})
				var got []string
				for _, lock := range page.Locks {
					got = append(got, lock.Key)
				}
				if err != nil || !slices.Equal(got, test.allowed) || page.Next != "" {
					t.Fatalf("got %q with next %q, %v; want %q", got, page.Next, err, test.allowed)
				}
				return counted.lists
			}
			if few, many := listCalls(100), listCalls(1000); many > few {
				t.Errorf("the store was listed %d times with 100 forbidden keys and %d times with 1000, want no growth", few, many)
			}
		})
	}
}

// countingStore counts the calls of List.
type countingStore struct {
	storeapi.Store
	lists int
}

func (c *countingStore) List(ctx context.Context, req holdfast.ListRequest) (holdfast.Page, error) {
	c.lists++
	return c.Store.List(ctx, req)
}

func TestEventsOnForbiddenKeysAreLeftOut(t *testing.T) {
	for _, grants := range [][]string{
		{"a/=watch"},
		{"a/=watch", "c/=watch"},
		{"=watch", "b/="},
	} {
		bubble.Test(t, func(t *testing.T) {
			h := newGuardedStore(t)
			s, free := h.addCaller("some", "", grants...), h.addCaller("all", "", all)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			watched, err := s.Watch(ctx, holdfast.WatchRequest{})
			if err != nil {
				t.Fatal(err)
			}
			hold(t, free, "u", "b/1")
			hold(t, free, "u", "a/1")
			hold(t, free, "u", "b/2")
			hold(t, free, "u", "a/2")
			var seen []string
			for event, err := range watched {
				seen = append(seen, fmt.Sprint(event.Key, err))
				if len(seen) == 2 {
					cancel()
				}
			}
			if !slices.Equal(seen, []string{"a/1<nil>", "a/2<nil>"}) {
				t.Errorf("%q: saw %q", grants, seen)
			}
		})
	}
}

// endingEvents is a service whose watch reports a gap and then fails as unavailable.
type endingEvents struct {
	storeapi.Store
	err error
}

func (s endingEvents) Watch(context.Context, holdfast.WatchRequest) (iter.Seq2[holdfast.Event, error], error) {
	return func(yield func(holdfast.Event, error) bool) {
		_ = yield(holdfast.Event{Type: holdfast.EventGap}, nil) && yield(holdfast.Event{}, s.err)
	}, nil
}

// They concern no key, and so every caller gets them.
func TestGapAndEndOfEventsAreDelivered(t *testing.T) {
	h := newGuardedStore(t)
	s := h.addCaller("some", "", "a/=watch", "c/=watch")
	errEnd := holdfast.Unavailable(nil, "no leader")
	watched, err := asCaller{Guard(endingEvents{h.store, errEnd}), s.caller}.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	var seen []string
	for event, err := range watched {
		seen = append(seen, fmt.Sprint(event.Type, err))
	}
	if want := []string{"gap<nil>", fmt.Sprint(errEnd)}; !slices.Equal(seen, want) {
		t.Errorf("got %q, want %q", seen, want)
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if _, err := s.Watch(ended, holdfast.WatchRequest{}); err != context.Canceled {
		t.Errorf("Watch with a cancelled context: got %v, want %v", err, context.Canceled)
	}
}

func TestRevokedTokenEndsCallsInFlight(t *testing.T) {
	h := newGuardedStore(t)
	s, free := h.addCaller("some", "", all), h.addCaller("all", "", all)
	watched, err := s.Watch(t.Context(), holdfast.WatchRequest{})
	if err != nil {
		t.Fatal(err)
	}
	h.file.Remove("some")
	h.ring.Replace(h.file)
	hold(t, free, "u", "a")
	received := 0
	for event, err := range watched {
		if received++; holdfast.ErrorCode(err) != holdfast.CodeUnauthenticated || received > 1 {
			t.Fatalf("got %v, %v; want only the error unauthenticated", event, err)
		}
	}
	if received == 0 {
		t.Error("the events ended without an error, want unauthenticated")
	}
	if _, err := s.Get(t.Context(), "a"); holdfast.ErrorCode(err) != holdfast.CodeUnauthenticated {
		t.Errorf("got %v", err)
	}
	if s.caller.AuthorizeService(List) == nil {
		t.Error("the revoked caller may still list all keys")
	}
	again := h.addCaller("some", "", "b=list") // the same certificate, with less
	if _, err := s.Get(t.Context(), "a"); holdfast.ErrorCode(err) != holdfast.CodeForbidden || again.caller == nil {
		t.Errorf("got %v", err)
	}
}

// Of a cycle a caller gets the keys that it may list or lock, and the owners next to them.
func TestCycleHidesForbiddenKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		h := newGuardedStore(t)
		free := h.addCaller("all", "", all)
		hold(t, free, "u1", "a/1")
		hold(t, free, "u2", "b/2")
		hold(t, free, "u3", "b/3")
		hold(t, free, "u4", "c/4")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, wait := range [][2]string{{"u2", "b/3"}, {"u3", "c/4"}, {"u4", "a/1"}} {
			go free.Lock(ctx, holdfast.LockRequest{UID: wait[0], Keys: holdfast.Keys(wait[1]), Wait: time.Hour})
			synctest.Wait()
		}
		closing := holdfast.LockRequest{UID: "u1", Keys: holdfast.Keys("b/2"), Wait: time.Hour}
		for _, test := range []struct{ grants, want string }{
			{"=lock", "[{u1 b/2} {u2 b/3} {u3 c/4} {u4 a/1}]"},
			{"b/2=lock", "[{u1 b/2} {u2 (hidden)} {(hidden) (hidden)} {(hidden) (hidden)}]"},
			{"b/2=lock c/=list", "[{u1 b/2} {u2 (hidden)} {u3 c/4} {u4 (hidden)}]"},
			{"b/2=lock c/=force,watch,check", "[{u1 b/2} {u2 (hidden)} {(hidden) (hidden)} {(hidden) (hidden)}]"},
		} {
			_, err := h.addCaller(test.grants, "", strings.Fields(test.grants)...).Lock(t.Context(), closing)
			refusal, ok := err.(*holdfast.Error)
			if !ok || refusal.Code != holdfast.CodeDeadlock || fmt.Sprint(refusal.Cycle) != test.want {
				t.Errorf("%s: %v, want %s", test.grants, err, test.want)
			} else if strings.Contains(refusal.Message, "u3") != strings.Contains(test.want, "u3") {
				t.Errorf("%s: %s", test.grants, refusal.Message)
			}
		}
	})
}

func TestRightsForTheService(t *testing.T) {
	h := newGuardedStore(t)
	for _, test := range []struct {
		grants                 []string
		admin, metrics, either bool
	}{
		{[]string{all}, false, false, true},
		{[]string{"=admin"}, true, false, true},
		{[]string{"=metrics"}, false, true, false},
		{[]string{"=list"}, false, false, true},
		{[]string{"=list", "a="}, false, false, false},
		{[]string{"a=list"}, false, false, false},
		{nil, false, false, false},
	} {
		c := h.addCaller(fmt.Sprint("name ", test.grants), "", test.grants...).caller
		for i, got := range []error{c.AuthorizeService(Admin), c.AuthorizeService(Metrics), c.AuthorizeService(Admin | List)} {
			want := []bool{test.admin, test.metrics, test.either}[i]
			if want != (got == nil) || !want && holdfast.ErrorCode(got) != holdfast.CodeForbidden {
				t.Errorf("%q, %d: %v", test.grants, i, got)
			}
		}
	}
}

func TestCredentials(t *testing.T) {
	token, hash := NewToken()
	other, _ := NewToken()
	near := hash // equal in the part by which tokens are looked up
	near[len(near)-1]++
	ring := NewKeyring(&File{Entries: []Entry{
		{Name: "near", SHA256: near}, {Name: "t", SHA256: hash}, {Name: "c", Certificate: "cn"}, {Name: "zero"},
	}})
	for _, test := range []struct {
		caller *Caller
		want   string
	}{
		{ring.Token(token), "t"},
		{ring.Token(other), ""},
		{ring.Token(token[:len(token)-1]), ""},
		{ring.Token(token + " "), ""},
		{ring.Token(""), ""},
		{ring.Token(string(hash[:])), ""},
		{ring.Certificate("cn"), "c"},
		{ring.Certificate("CN"), ""},
		{ring.Certificate("t"), ""},
		{ring.Certificate(""), ""},
	} {
		got := ""
		if test.caller != nil {
			got = test.caller.Name()
		}
		if got != test.want {
			t.Errorf("caller %q, want %q", got, test.want)
		}
	}
}

// The existence of a next page would reveal a hidden key.
func TestNextPageDoesNotRevealHiddenKeys(t *testing.T) {
	h := newGuardedStore(t)
	lister := h.addCaller("lister", "", "=list", "secret/=")
	full := h.addCaller("full", "", all)
	for _, key := range []string{"a", "b", "secret/1", "z"} {
		if _, err := full.Lock(t.Context(), holdfast.LockRequest{UID: "u", Keys: holdfast.Keys(key), Exp: time.Hour}); err != nil {
			t.Fatal(err)
		}
	}
	for limit, next := range map[int]string{1: "a", 2: "b", 3: "", 4: ""} {
		page, err := lister.List(t.Context(), holdfast.ListRequest{Limit: limit})
		if err != nil || page.Next != next {
			t.Errorf("limit %d: next %q, want %q; %v", limit, page.Next, next, err)
		}
	}
}
