package rpc

import (
	"errors"
	"testing"
	"time"

	"holdfast"
)

func TestWhatFollowsOnAFailedAttempt(t *testing.T) {
	silent := func() *failure { return &failure{Error: holdfast.Unavailable(errSilent, "silent"), retry: true} }
	lost := func() *failure {
		f := silent()
		f.OutcomeUnknown = true
		return f
	}
	wrong := func() *failure {
		return &failure{Error: holdfast.Unavailable(errors.New("TLS"), "wrong"), retry: true, permanent: true}
	}
	noLeader := func() *failure { return &failure{Error: holdfast.Unavailable(nil, "no leader"), retry: true} }
	unknownClient := func() *failure {
		return &failure{Error: &holdfast.Error{Code: holdfast.CodeUnauthenticated, Message: "who?"}, retry: true, accessDenied: true}
	}
	locked := func() *failure { return &failure{Error: &holdfast.Error{Code: holdfast.CodeLocked, Message: "locked"}} }
	none := func() *failure {
		f := wrong()
		f.allServers = true
		return f
	}
	type failures = []func() *failure
	for name, test := range map[string]struct {
		failed       failures // of one call to two servers
		once, served bool
		last         string // the message of the call's final failure; empty if it is retried
		roundOver    bool
	}{
		"the next server is asked at once":             {failed: failures{silent}},
		"then there is a pause":                        {failed: failures{silent, silent}, roundOver: true},
		"a refusal is an answer":                       {failed: failures{silent, locked}, last: "locked"},
		"what must not happen twice is not repeated":   {failed: failures{lost}, once: true, last: "silent"},
		"but it is if it was not sent":                 {failed: failures{silent}, once: true},
		"one server has a wrong URL":                   {failed: failures{wrong, silent}, roundOver: true},
		"all have":                                     {failed: failures{wrong, wrong}, last: "wrong"},
		"all have, but one has served the client":      {failed: failures{wrong, wrong}, served: true, roundOver: true},
		"a search has found no server, and never will": {failed: failures{none}, last: "wrong"},
		"all refuse the client":                        {failed: failures{unknownClient, unknownClient}, served: true, last: "who?"},
		"one refuses it, one is away":                  {failed: failures{unknownClient, silent}, last: "who?"},
		"one refuses it, one cannot serve now":         {failed: failures{noLeader, unknownClient}, roundOver: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := retries{timeout: time.Minute}
			var failed *failure
			for _, next := range test.failed {
				failed = next()
				r.add(failed, time.Now())
			}
			last, roundOver := r.next(failed, test.once, 2, test.served)
			if last == nil && (test.last != "" || roundOver != test.roundOver) || last != nil && last.Message != test.last {
				t.Errorf("the call ends with %v, and the round is over: %v", last, roundOver)
			}
		})
	}
}
