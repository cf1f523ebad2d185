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

// The kinds of calls. Write goes to the register, the others to the service. Holding is not a call: from Call to
// Return, a program was told at any moment that it holds the tokens.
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
	Open     Outcome = "open"     // no definite answer: it may take effect at any time from the call on, or never
	Done     Outcome = "done"     // the call took effect, as the answer says
	Locked   Outcome = "locked"   // a lock: refused because of blockers
	Deadlock Outcome = "deadlock" // a lock: refused, it would close a cycle
	Stale    Outcome = "stale"    // a write: refused, the register has seen a newer version
	NoEffect Outcome = "nothing"  // refused, and certain to have had no effect

	// Withdrawn is a lock that its client has given up, and the server has said that nothing is left of it. Until then it may
	// have been granted.
	Withdrawn Outcome = "withdrawn"
)

// Op is one call and its answer. Times are in ns of one monotonic clock,
// durations in ms.
type Op struct {
	ID     int    `json:"id"`     // unique among the calls of one client
	Client string `json:"client"` // the caller, for readers of the history
	Kind   Kind   `json:"kind"`

	UID         string           `json:"uid,omitempty"`
	Asks        []holdfast.Ask   `json:"asks,omitempty"`   // lock
	Tokens      []holdfast.Token `json:"tokens,omitempty"` // unlock, extend, write
	All         bool             `json:"all,omitempty"`    // extend: all holds of uid
	Keys        []string         `json:"keys,omitempty"`   // check, get
	Exp         int64            `json:"exp,omitempty"`    // lock, extend
	ExtraMillis int64            `json:"longer,omitempty"` // for how many more ms the hold or the queue position may exist, since a new leader starts its time again
	Wait        int64            `json:"wait,omitempty"`   // lock
	Within      []string         `json:"within,omitempty"` // lock: the uids of the outer holds, which wait, too

	// Again says that the request may have reached the store more than once before
	// its answer: a lock is retried when its server has stopped, or when its hold
	// expired before the grant was delivered.
	Retried bool `json:"again,omitempty"`

	// Left says that an attempt of a refused lock may still be queued: its server
	// has stopped, and the leader may not have noticed.
	MayRemainQueued bool `json:"left,omitempty"`

	// GaveUp says that the caller of a lock had stopped waiting before the answer. The
	// client then withdraws the request, and asks once more whether it was granted: it
	// may have left the queue, and still get the key if that is free by then.
	GaveUp bool `json:"gave_up,omitempty"`

	// Server is the server to which the request was sent, if nothing on the way can
	// delay it. It comes after earlier requests of the same client to that server which
	// were sent at least Apart ms before. Over HTTP, an extension on another connection
	// may still overtake an unlock.
	Server string `json:"server,omitempty"`
	Apart  int64  `json:"apart,omitempty"`

	// Unanswered says that the server has received the request, and that the client
	// has closed the connection before the answer.
	Unanswered bool `json:"unanswered,omitempty"`

	// Redis says that a Redis client made the call. UID is the value of its lock, and
	// its tokens have no versions.
	Redis bool `json:"redis,omitempty"`

	Call   int64 `json:"call"`
	Return int64 `json:"return,omitempty"` // when the answer arrived, or the caller timed out

	Outcome  Outcome            `json:"outcome"`
	Held     []holdfast.Token   `json:"held,omitempty"` // granted, unlocked or extended
	Lost     []holdfast.Token   `json:"lost,omitempty"` // extend
	AnyHeld  bool               `json:"is,omitempty"`   // check: one of the keys is held
	Blockers []holdfast.Blocker `json:"blockers,omitempty"`
	Cycle    []holdfast.Link    `json:"cycle,omitempty"`
	Holders  []holdfast.Holder  `json:"holders,omitempty"`  // get
	Waiters  []holdfast.Waiter  `json:"waiters,omitempty"`  // get
	Sequence int64              `json:"sequence,omitempty"` // write: its number among the accepted writes
	Error    string             `json:"error,omitempty"`

	floor uint64 // the newest version in an answer before the call
}

// Recorder records calls and answers. It is safe for concurrent use.
type Recorder struct {
	clock  func() int64
	stream *json.Encoder

	mu  sync.Mutex
	ops []Op
}

// NewRecorder returns a recorder that reads a monotonic clock in ns. If stream is not nil, each call is written
// to it as a line of JSON before it is made, and again with its answer. [ReadStream] reads these lines, however
// the process that wrote them ended.
func NewRecorder(clock func() int64, stream io.Writer) *Recorder {
	r := &Recorder{clock: clock}
	if stream != nil {
		r.stream = json.NewEncoder(stream)
	}
	return r
}

// begin records a call before it is made, and returns its number.
func (r *Recorder) begin(op Op) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	op.ID, op.Outcome, op.Call = len(r.ops), Open, r.clock()
	r.ops = append(r.ops, op)
	r.write(op)
	return op.ID
}

// end records the answer.
func (r *Recorder) end(id int, answer func(*Op)) {
	at := r.clock()
	r.mu.Lock()
	defer r.mu.Unlock()
	op := &r.ops[id]
	op.Return = at
	answer(op)
	r.write(*op)
}

func (r *Recorder) write(op Op) {
	if r.stream != nil {
		r.stream.Encode(op) // an error means that the reader has stopped
	}
}

// Call records a call that do makes, and its answer, which do returns as a change of op.
func (r *Recorder) Call(op Op, do func() (answer func(*Op), err error)) {
	id := r.begin(op)
	answer, err := do()
	r.end(id, func(op *Op) {
		op.setOutcome(err)
		answer(op)
	})
}

// Holding records for how long a program is told that it holds tokens. It calls told again and again until that returns
// false, or until ctx ends.
func (r *Recorder) Holding(ctx context.Context, client, uid string, asks []holdfast.Ask, tokens []holdfast.Token, told func() bool) {
	id := r.begin(Op{Client: client, Kind: Holding, UID: uid, Asks: asks, Held: tokens})
	for {
		at := r.clock() // before the program asks, since it may be paused afterwards
		if !told() {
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

// ReadStream reads what a recorder wrote, up to the end or to a line that was cut off.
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

// Counts says how many calls there are of each kind and outcome.
func Counts(history []Op) string {
	n := map[string]int{}
	for i := range history {
		n[string(history[i].Kind)+" "+string(history[i].Outcome)]++
	}
	return fmt.Sprint(n)
}

// NewerThanAll returns an error unless version is newer than every version in a history.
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
