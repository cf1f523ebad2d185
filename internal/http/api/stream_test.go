package api

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/access/auth"
	"holdfast/internal/test/apitest"
	"holdfast/internal/test/servicetest"
)

func TestStreamRequiresAWebSocket(t *testing.T) {
	s := open(t)
	s.Do("GET", "/stream", "").WantError(400, "invalid", "Upgrade: ")
	upgrade := []string{"Connection", "Upgrade", "Upgrade", "websocket", "Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA=="}
	s.Do("GET", "/stream", "", append(slices.Clone(upgrade[:6]), "Sec-WebSocket-Key", "short")...).WantError(400, "invalid", "Upgrade: ")
	s.Do("GET", "/stream", "", append(upgrade[:4:4], "Sec-WebSocket-Version", "12")...).WantError(400, "invalid", "Upgrade: ")
	// A page of another origin may not open a stream. Old browsers send only Origin.
	for _, header := range [][]string{{"Origin", "https://evil.example"}, {"Sec-Fetch-Site", "cross-site"}} {
		s.Do("GET", "/stream", "", append(upgrade[:8:8], header...)...).WantError(403, "forbidden", "cross-origin requests")
	}
	_, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", http.Header{"Origin": {"http://" + s.Address}})
	if err != nil {
		t.Errorf("from the page of the server: got %v %v, want a stream", err, response)
	}
}

func TestStoppingServerOpensNoStream(t *testing.T) {
	s := open(t)
	s.handler.Stop()
	_, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", nil)
	if err == nil || response.StatusCode != 503 {
		t.Errorf("got %v, %v, want status 503", response, err)
	}
}

// eachWay runs a test three times, once for each way in which a store can complete calls:
// immediately, pipelined in order, and with a goroutine per call.
func eachWay(t *testing.T, test func(t *testing.T, s *testServer), change ...func(*Options)) {
	for name, wrap := range servicetest.CallStyles {
		options := Options{NonBlocking: name == "non-blocking"}
		for _, change := range change {
			change(&options)
		}
		t.Run(name, func(t *testing.T) { test(t, openOver(t, wrap(openStore(t)), options)) })
	}
}

// Each call needs the rights that its caller has at that time, and not when the stream was opened.
func TestRightsAreCheckedForEachCallOfAStream(t *testing.T) {
	file := new(auth.File)
	token, hash := auth.NewToken()
	let := func(grants ...auth.Grant) {
		file.Remove("t")
		if err := file.Add(auth.Entry{Name: "t", SHA256: hash, UID: "u", Grants: grants}); err != nil {
			t.Fatal(err)
		}
	}
	let(auth.Grant{Prefix: "a/", Verbs: auth.Lock | auth.Check})
	ring := auth.NewKeyring(file)
	eachWay(t, func(t *testing.T, s *testServer) {
		let(auth.Grant{Prefix: "a/", Verbs: auth.Lock | auth.Check})
		ring.Replace(file)
		c := s.OpenStreamAs(token)
		c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a/1","exp":60000}`)
		c.Next().WantStatus(200)
		for _, test := range []struct{ call, message string }{
			{`"op":"lock","uid":"u","keys":["a/1","b/1"]`, `key \"b/1\": \"t\" has no permission to lock it`},
			{`"op":"lock","uid":"u","keys":"b/1","wait":1000`, `key \"b/1\": \"t\" has no permission to lock it`},
			{`"op":"lock","uid":"v","keys":"a/2"`, `uid \"v\": \"t\" may only use uids that begin with \"u\", and each owner needs its own`},
			{`"op":"unlock","uid":"u","tokens":[{"key":"b/1","version":1}]`, `key \"b/1\": `},
			{`"op":"extend","uid":"u","tokens":[{"key":"b/1","version":1}]`, `key \"b/1\": `},
			{`"op":"check","keys":"b/1"`, `key \"b/1\": \"t\" has no permission to check it`},
		} {
			c.Send(`{"id":2,` + test.call + `}`)
			answer := c.Next().WantStatus(403)
			if !strings.Contains(answer.Body, `"error":"forbidden","message":"`+test.message) {
				t.Errorf("%s: got %s, want %s", test.call, answer.Body, test.message)
			}
		}

		// Changed rights apply to the next message.
		let(auth.Grant{Prefix: "a/", Verbs: auth.Check})
		ring.Replace(file)
		c.Send(`[{"id":3,"op":"lock","uid":"u","keys":"a/1"},{"id":4,"op":"check","keys":"a/1"}]`)
		if got := c.NextSorted(2); !strings.HasPrefix(got[0], `{"id":3,"status":403,`) || !strings.HasPrefix(got[1], `{"id":4,"status":200,`) {
			t.Errorf("got %s, want 403 for the lock and 200 for the check", got)
		}
		ring.Replace(new(auth.File))
		c.Send(`{"id":5,"op":"check","keys":"a/1"}`)
		c.Next().WantStatus(401)
	}, func(o *Options) { o.Keyring = ring })
}

// Their release needs no right.
func TestBoundHoldsOfARevokedTokenAreReleased(t *testing.T) {
	file := new(auth.File)
	token, hash := auth.NewToken()
	if err := file.Add(auth.Entry{Name: "t", SHA256: hash, Grants: []auth.Grant{{Verbs: auth.Lock}}}); err != nil {
		t.Fatal(err)
	}
	ring := auth.NewKeyring(file)
	s := openOver(t, openStore(t), Options{Keyring: ring, BindGrace: time.Millisecond})
	c := s.OpenStreamAs(token)
	c.Send(`{"id":1,"op":"lock","uid":"u","keys":"a","exp":86400000,"bind":true}`)
	c.Next().WantStatus(200)
	ring.Replace(new(auth.File))
	c.Close()
	apitest.Eventually(t, func() string {
		state, err := s.Service.Get(t.Context(), "a")
		if err != nil || len(state.Holders) > 0 {
			return "a is held"
		}
		return ""
	})
}

func TestStreamRequiresAToken(t *testing.T) {
	s := openOver(t, openStore(t), Options{Keyring: auth.NewKeyring(new(auth.File))})
	for _, header := range []http.Header{{}, {"Authorization": {"Bearer x"}}} {
		_, response, err := websocket.DefaultDialer.Dial("ws://"+s.Address+"/stream", header)
		if err == nil || response.StatusCode != 401 {
			t.Errorf("%v: %v, %v", header, response, err)
		}
	}
	open := open(t)
	for _, header := range []http.Header{{"Origin": {"https://evil.example"}}, {"Host": {"evil.example"}}} {
		_, response, err := websocket.DefaultDialer.Dial("ws://"+open.Address+"/stream", header)
		if err == nil || response.StatusCode != 403 {
			t.Errorf("%v: %v, %v", header, response, err)
		}
	}
}
