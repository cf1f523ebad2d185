package fence

import (
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"holdfast"
)

// CodeStale is the error code that represents [ErrStale] in an HTTP response.
const CodeStale holdfast.Code = "stale"

// Handler is HTTP middleware that checks the tokens in a request's [Header]. If none is stale, it
// passes the request to the Next handler. Otherwise it rejects the request with [Refuse]. Requests
// for the same key run serially, which makes the check and Next's writes atomic. Next must finish
// its writes before it returns. An [http.TimeoutHandler] can return earlier, so wrap it around the
// Handler, not around Next.
//
// A client that stalls while sending its body blocks newer owners, so set the server's ReadTimeout.
// A Handler is safe for concurrent use. Do not modify its fields after the first request.
type Handler struct {
	// Gate, such as a *Guard, tracks the newest version of each key. All handlers that write the
	// same data must share one Gate.
	Gate Gate

	// Next handles the request. It can read the tokens with [Tokens].
	Next http.Handler

	// Keys returns the keys that protect the data that the request accesses. The request must carry
	// a token for each of them. If Keys is nil, tokens for any keys are accepted, and the client is
	// responsible for sending the right ones.
	Keys func(*http.Request) []string

	// Optional allows requests that carry no tokens. Such requests are not fenced; the option is
	// meant for readers that do not lock.
	Optional bool
}

// ServeHTTP runs Next or rejects the request. If Gate fails after Next has responded, ServeHTTP
// panics with [http.ErrAbortHandler], so that the client does not rely on a write that may have
// failed.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	tokens, err := Tokens(r.Header)
	if err != nil {
		Refuse(w, err)
		return
	}
	if len(tokens) == 0 {
		if h.Optional {
			h.Next.ServeHTTP(w, r)
		} else {
			Refuse(w, holdfast.Invalid("%s: a token is needed", Header))
		}
		return
	}
	if h.Keys != nil {
		for _, key := range h.Keys(r) {
			if !slices.ContainsFunc(tokens, func(t holdfast.Token) bool { return t.Key == key }) {
				Refuse(w, holdfast.Invalid("%s: a token for key %q is needed", Header, key))
				return
			}
		}
	}
	ran := false
	err = h.Gate.Do(r.Context(), tokens, func() error {
		ran = true
		h.Next.ServeHTTP(w, r)
		return nil
	})
	if err == nil {
		return
	}
	if ran {
		panic(http.ErrAbortHandler)
	}
	Refuse(w, err)
}

// Refuse writes an error from this package as an HTTP response. It is meant for handlers that check
// tokens themselves, for example with [DoTx]. The status is 409 for [ErrStale], 400 for
// [holdfast.CodeInvalid], and 503 for any other error, whose details are not revealed. The body is
// JSON in the lock service's format: {"error": code, "message": text}.
func Refuse(w http.ResponseWriter, err error) {
	status, code, message := http.StatusServiceUnavailable, holdfast.CodeUnavailable, "the tokens could not be checked"
	if errors.Is(err, ErrStale) {
		status, code, message = http.StatusConflict, CodeStale, err.Error()
	} else if e, ok := errors.AsType[*holdfast.Error](err); ok && e.Code == holdfast.CodeInvalid {
		status, code, message = http.StatusBadRequest, e.Code, e.Message
	}
	body, _ := json.Marshal(struct { // marshaling two strings cannot fail
		Code    holdfast.Code `json:"error"`
		Message string        `json:"message"`
	}{code, message})
	header := w.Header()
	header.Set("Content-Type", "application/json")
	if status == http.StatusServiceUnavailable {
		header.Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	w.Write(append(body, '\n'))
}
