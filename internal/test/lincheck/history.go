package lincheck

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"holdfast"
)

// Kind is the kind of a call.
type Kind string

// The kinds of calls. A Write goes to the fenced resource (see [Register]), and the other calls go
// to the lock service. Holding is not a call: it records that a client library reported the tokens
// as held throughout the interval from Op.Call to Op.Return.
const (
	Lock      Kind = "lock"
	Unlock    Kind = "unlock"
	Extend    Kind = "extend"
	CheckKeys Kind = "check"
	Get       Kind = "get"
	Write     Kind = "write"
	Holding   Kind = "holding"
)

// Outcome is the result of a call.
type Outcome string

// The outcomes of calls.
const (
	Open     Outcome = "open"     // unknown: the call may take effect at any later time, or never
	Done     Outcome = "done"     // the call took effect as its response says
	Locked   Outcome = "locked"   // a lock was rejected because of blockers
	Deadlock Outcome = "deadlock" // a lock was rejected because it would deadlock
	Stale    Outcome = "stale"    // a write was rejected because the register has seen a higher version
	NoEffect Outcome = "nothing"  // the call failed and certainly had no effect

	// Withdrawn means that the client abandoned a lock request, and the server confirmed that it
	// left no hold. The request may have been granted temporarily before that.
	Withdrawn Outcome = "withdrawn"
)

// Op is one call and its response. Timestamps are in nanoseconds on a shared monotonic clock, and
// durations are in milliseconds.
type Op struct {
	ID     int    `json:"id"`     // unique among the calls of one client
	Client string `json:"client"` // name of the caller, for debugging
	Kind   Kind   `json:"kind"`

	UID    string           `json:"uid,omitempty"`
	Asks   []holdfast.Ask   `json:"asks,omitempty"`   // the keys that a Lock requests, with their modes
	Tokens []holdfast.Token `json:"tokens,omitempty"` // the tokens that an Unlock, Extend or Write sends
	All    bool             `json:"all,omitempty"`    // whether an Extend applies to all holds of UID
	Keys   []string         `json:"keys,omitempty"`   // the keys that a CheckKeys or Get reads
	Exp    int64            `json:"exp,omitempty"`    // the TTL that a Lock or Extend requests
	// ExtraMillis is how much longer than usual the hold or queue position may last. Faults can
	// extend both, because a new leader restarts their timers.
	ExtraMillis int64 `json:"longer,omitempty"`
	Wait        int64 `json:"wait,omitempty"` // how long a Lock may wait in the queue
	// Within lists the owners of the outer holds of a nested Lock. These owners count as waiting
	// for as long as the Lock waits.
	Within []string `json:"within,omitempty"`

	// Retried indicates that the request may have reached the store more than once. A lock request
	// is retried if its server stops, or if its hold expires before the grant is delivered.
	Retried bool `json:"again,omitempty"`

	// MayRemainQueued indicates that a lock request has returned, but that an earlier attempt may
	// still be queued. This happens if the server of that attempt has stopped and the leader has
	// not noticed yet, or if the attempt was delayed on a stream that the client has replaced.
	MayRemainQueued bool `json:"left,omitempty"`

	// GaveUp indicates that the caller stopped waiting before the lock request returned. The
	// checker then requires that the request eventually leaves no hold behind.
	//
	// A request with GaveUp can leave the queue and still get the key. This is because the client,
	// when it withdraws the request, checks once more whether the request was granted. The key may
	// be free by then.
	GaveUp bool `json:"gave_up,omitempty"`

	// Server and Apart tell the checker in which order a server must apply requests. Server is the
	// server that the request was sent to. It is empty if a proxy or a faulty link could delay the
	// request, in which case no order is guaranteed.
	//
	// If a client sends two requests to one server at least Apart milliseconds apart, the server
	// must apply them in order. As an exception, an extension over HTTP may overtake an unlock on
	// another connection.
	Server string `json:"server,omitempty"`
	Apart  int64  `json:"apart,omitempty"`

	// Unanswered indicates that the server received the request, but the client closed the
	// connection before the response arrived.
	Unanswered bool `json:"unanswered,omitempty"`

	// Redis indicates that a Redis client made the call. UID is then the lock's value, and tokens
	// have no versions.
	Redis bool `json:"redis,omitempty"`

	Call   int64 `json:"call"`
	Return int64 `json:"return,omitempty"` // when the response arrived or the caller timed out

	Outcome  Outcome            `json:"outcome"`
	Held     []holdfast.Token   `json:"held,omitempty"` // the tokens that the call was granted, unlocked or extended
	Lost     []holdfast.Token   `json:"lost,omitempty"` // the tokens that an Extend reported as no longer held
	AnyHeld  bool               `json:"is,omitempty"`   // whether a CheckKeys found one of its keys held
	Blockers []holdfast.Blocker `json:"blockers,omitempty"`
	Cycle    []holdfast.Link    `json:"cycle,omitempty"`
	Holders  []holdfast.Holder  `json:"holders,omitempty"`  // the holders that a Get returned
	Waiters  []holdfast.Waiter  `json:"waiters,omitempty"`  // the waiters that a Get returned
	Sequence int64              `json:"sequence,omitempty"` // the position of a Write among those that the register accepted
	Error    string             `json:"error,omitempty"`

	floor uint64 // the highest version returned before the call started
}

// Recorder records calls and their responses. It is safe for concurrent use.
type Recorder struct {
	clock  func() int64
	stream *json.Encoder

	mu  sync.Mutex
	ops []Op
}

// NewRecorder returns a Recorder that takes timestamps from clock, which must be monotonic and in
// nanoseconds.
//
// If stream is not nil, each call is written to it as a line of JSON when it starts, and again when
// it returns. [ReadStream] can read these lines even if the writing process was killed.
func NewRecorder(clock func() int64, stream io.Writer) *Recorder {
	r := &Recorder{clock: clock}
	if stream != nil {
		r.stream = json.NewEncoder(stream)
	}
	return r
}

// begin records the start of a call, and returns its ID.
func (r *Recorder) begin(op Op) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.ID, op.Outcome, op.Call = len(r.ops), Open, r.clock()
	r.ops = append(r.ops, op)
	r.write(op)
	return op.ID
}

// end records that the call with the given id has returned. It calls fill to add the response.
func (r *Recorder) end(id int, fill func(*Op)) {
	at := r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	op := &r.ops[id]
	op.Return = at
	fill(op)
	r.write(*op)
}

func (r *Recorder) write(op Op) {
	if r.stream != nil {
		r.stream.Encode(op) // an error means that the reader has stopped
	}
}

// Call calls the given function, and records the call as op. The function makes the actual request.
// It returns a second function, which copies the response into an Op, and the request's error.
func (r *Recorder) Call(op Op, do func() (fill func(*Op), err error)) {
	id := r.begin(op)
	fill, err := do()
	r.end(id, func(op *Op) {
		op.setOutcome(err)
		fill(op)
	})
}

// Holding records how long a client library reports tokens as held. It calls the isHeld function
// repeatedly, until the function returns false or ctx is done.
func (r *Recorder) Holding(ctx context.Context, client, uid string, asks []holdfast.Ask, tokens []holdfast.Token, isHeld func() bool) {
	id := r.begin(Op{Client: client, Kind: Holding, UID: uid, Asks: asks, Held: tokens})
	for {
		// Read the clock first. If the process were paused after isHeld returns, a later reading
		// could fall after the end of the hold.
		at := r.clock()
		if !isHeld() {
			return
		}
		r.mu.Lock()
		r.ops[id].Outcome, r.ops[id].Return = Done, at
		r.write(r.ops[id])
		r.mu.Unlock()
		if !pause(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// History returns the calls recorded so far.
func (r *Recorder) History() []Op {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ops)
}

// ReadStream reads the calls that a Recorder has streamed, up to EOF or a truncated line.
func ReadStream(from io.Reader) []Op {
	var ops []Op
	for lines := json.NewDecoder(from); ; {
		var op Op
		if lines.Decode(&op) != nil {
			return ops
		}
		if op.ID < len(ops) {
			ops[op.ID] = op
		} else {
			ops = append(ops, op)
		}
	}
}

// Counts returns a summary of the number of calls by kind and outcome.
func Counts(history []Op) string {
	n := map[string]int{}
	for i := range history {
		n[string(history[i].Kind)+" "+string(history[i].Outcome)]++
	}
	return fmt.Sprint(n)
}

// NewerThanAll returns an error unless version is higher than every version in history.
func NewerThanAll(history []Op, version uint64) error {
	for i := range history {
		for _, token := range history[i].Held {
			if token.Version >= version {
				return fmt.Errorf("version %d is not newer than that of %s", version, &history[i])
			}
		}
	}
	return nil
}
