package problems

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/rejections"
	"holdfast/internal/platform/lists"
)

// statesByCode returns a state for each code that has only this problem. Every detail that needs the
// metrics permission contains the word "private".
func statesByCode() map[Code]State {
	lockout := func(code holdfast.Code) []rejections.Lockout {
		return []rejections.Lockout{{Last: rejections.Denial{Code: code, Address: "private:4711", Caller: "private"}, Count: 3}}
	}
	states := map[Code]State{
		NotReady:            {NotReady: "Redis at private:6379 does not respond"},
		NodeUnreachable:     {Unreachable: []string{"private-2", "private-3"}},
		NodeDiskFailed:      {Nodes: []holdfast.Node{{ID: "n1"}, {ID: "private-2", Problem: "cannot write to /private"}}},
		PeerConnectionsFail: {PeerConnectionsFail: true},
		RedisFull:           {RedisFull: true},
		TableNearlyFull:     {Count: holdfast.Count{Holds: 8}, MaxHolds: 10, StaysNearlyFull: true},
		StoreSlow:           {StoreSlow: true},
		Unauthenticated:     {Lockouts: lockout(holdfast.CodeUnauthenticated)},
		Forbidden:           {Lockouts: lockout(holdfast.CodeForbidden)},
		ReloadFailed:        {FailedReloads: [][]string{{"/private/auth.json"}}, StaleMounts: []string{"/private/server.pem"}},
		CertificateExpires:  {Certificates: []Certificate{{"/private/server.pem", time.Now().Add(-time.Hour), time.Now().Add(time.Hour)}}},
	}
	for _, reason := range rejections.Reasons {
		states[Code(reason)] = State{Rejections: []rejections.Stats{{Reason: reason, Count: 1}}}
	}
	return states
}

func codesOf(s State) []Code { return lists.Map(s.Problems(), func(p Problem) Code { return p.Code }) }

func TestEveryCodeIsReportedAndRedacted(t *testing.T) {
	states := statesByCode()
	if len(states) != len(Codes) {
		t.Errorf("got %d codes, want %d", len(Codes), len(states))
	}
	for _, code := range Codes {
		state := states[code]
		if got := slices.Compact(codesOf(state)); !slices.Equal(got, []Code{code}) {
			t.Errorf("got the codes %v, want %s", got, code)
		}
		public := Redact(state.Problems())
		if len(public) != 1 || public[0].Code != code {
			t.Fatalf("%s: got the public list %+v, want one problem", code, public)
		}
		if text := public[0].Message; text == "" || strings.HasSuffix(text, " ") || strings.Contains(text, "private") {
			t.Errorf("%s: got the public message %q, want a whole sentence without private details", code, text)
		}
	}
}

func TestThresholdsOfProblems(t *testing.T) {
	rejected := func(reason rejections.Reason, age, lasted time.Duration) []rejections.Stats {
		return []rejections.Stats{{Reason: reason, Count: 5, Age: age, Lasted: lasted}}
	}
	ten := holdfast.Count{Holds: 8, Waiters: 2}
	for name, test := range map[string]struct {
		state State
		want  []Code
	}{
		"healthy":                   {State{Count: ten, Rejections: []rejections.Stats{{Reason: rejections.MaxHolds}}}, nil},
		"below the limit":           {State{Count: ten, MaxHolds: 11}, nil},
		"full and rejecting":        {State{Count: ten, MaxHolds: 10, Rejections: rejected(rejections.MaxHolds, 0, 0)}, []Code{MaxHolds}},
		"leader above the limit":    {State{Count: ten, MaxHolds: 5}, []Code{MaxHolds}},
		"follower at the limit":     {State{Count: ten, MaxHolds: 10, Follower: true}, []Code{MaxHolds}},
		"follower with a low limit": {State{Count: ten, MaxHolds: 5, Follower: true}, nil},
		"nearly full follower":      {State{Count: ten, MaxHolds: 5, Follower: true, StaysNearlyFull: true}, nil},
		"old rejection":             {State{Rejections: rejected(rejections.MaxUnderWay, time.Minute, 0)}, nil},
		"leader change":             {State{Clustered: true, Rejections: rejected(rejections.Unavailable, 0, 4*time.Second)}, nil},
		"cluster outage":            {State{Clustered: true, Rejections: rejected(rejections.Unavailable, 0, 10*time.Second)}, []Code{"unavailable"}},
		"new certificate":           {State{Certificates: []Certificate{{"server.pem", time.Now().Add(time.Hour), time.Now().Add(2 * time.Hour)}}}, nil},
	} {
		if got := codesOf(test.state); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestExpiredCertificateIsNamed(t *testing.T) {
	expiry := time.Date(2001, 2, 3, 4, 5, 0, 0, time.UTC)
	state := State{Certificates: []Certificate{{"peer.pem", expiry.Add(-time.Hour), expiry}}}
	if got, want := state.Problems()[0].Message, "the certificate in peer.pem expired on 2001-02-03 at 04:05 UTC"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
