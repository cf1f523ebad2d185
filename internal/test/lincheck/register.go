package lincheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	"holdfast"
	"holdfast/fence"
)

// Register is the fenced resource that the workload's locks protect. It accepts writes with current
// tokens and rejects stale ones. It never fails or loses its state, and is safe for concurrent use.
type Register struct {
	guard fence.Guard
	count atomic.Int64
}

// Write returns the sequence number of the accepted write, or [fence.ErrStale].
func (r *Register) Write(ctx context.Context, tokens []holdfast.Token) (int64, error) {
	var n int64
	err := r.guard.Do(ctx, tokens, func() error {
		n = r.count.Add(1)
		return nil
	})
	return n, err
}

// ServeHTTP handles a write from a [RemoteRegister] in another process.
func (r *Register) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	handler := fence.Handler{Gate: &r.guard, Next: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, r.count.Add(1))
	})}
	handler.ServeHTTP(w, request)
}

// Writer is the interface of [Register] and [RemoteRegister].
type Writer interface {
	Write(ctx context.Context, tokens []holdfast.Token) (int64, error)
}

// RemoteRegister is the URL of a [Register] in another process.
type RemoteRegister string

// Write sends the tokens to the register.
func (r RemoteRegister) Write(ctx context.Context, tokens []holdfast.Token) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, string(r), nil)
	if err != nil {
		return 0, err
	}
	fence.SetTokens(request.Header, tokens...)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return 0, err
	case response.StatusCode == http.StatusConflict:
		return 0, fence.ErrStale
	case response.StatusCode != http.StatusOK:
		return 0, fmt.Errorf("the register answered %d: %s", response.StatusCode, body)
	}
	return strconv.ParseInt(strings.TrimSpace(string(body)), 10, 64)
}

// write sends tokens to the register and records the result.
func (s *Service) write(ctx context.Context, to Writer, uid string, tokens []holdfast.Token) {
	id := s.begin(Op{Kind: Write, UID: uid, Tokens: tokens})
	n, err := to.Write(ctx, tokens)
	s.Record.end(id, func(op *Op) {
		switch {
		case err == nil:
			op.Outcome, op.Sequence = Done, n
		case errors.Is(err, fence.ErrStale):
			op.Outcome = Stale
		default:
			op.Error = err.Error()
		}
	})
}
