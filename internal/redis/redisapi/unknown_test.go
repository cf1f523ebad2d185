package redisapi

import (
	"context"
	"errors"
	"strings"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
	"holdfast/internal/stores/memory"
)

// lossy is a service that loses the responses to writes.
type lossy struct{ *memory.Store }

var errLost = holdfast.Unknown(holdfast.Unavailable(nil, "the leader does not answer: read tcp 10.1.2.3:4567: EOF"))

func (lossy) Unlock(context.Context, holdfast.UnlockRequest) ([]string, error) { return nil, errLost }
func (lossy) Transact(context.Context, storeapi.Transaction) (storeapi.TransactionResult, error) {
	return storeapi.TransactionResult{}, errLost
}

// Clients must not take an unknown outcome for the lock of another, as phpredis does with ERR, nor repeat the command, as
// go-redis does with TRYAGAIN.
func TestUnknownOutcomeHasACodeOfItsOwn(t *testing.T) {
	c := dial(t, serve(t, lossy{newMemory(t)}, Options{}))
	c.expect("SET job me NX PX 60000", "+OK")
	for _, command := range []string{"DEL job", "DELEX job IFEQ me", "PEXPIRE job 90000", "SET job you XX"} {
		got := c.do(command)
		if !strings.HasPrefix(got, "-UNKNOWN ") || !strings.Contains(got, "may still be held") || strings.Contains(got, "10.1.2.3") {
			t.Errorf("%s: got %s", command, got)
		}
	}
	for _, err := range []error{errors.New("x"), context.Canceled} {
		if got := toErrorReply(err); got != errUnknown {
			t.Errorf("%v: got %s", err, got)
		}
	}
}
