package rpc

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/websocket"

	"holdfast/internal/wire"
)

// maxStreamCalls is how many calls a stream carries at once. The server has the same limit.
const maxStreamCalls = 4096

// stream is a WebSocket that carries any number of calls. Requests that arrive while
// a message is being written share the next one.
type stream struct {
	endpoint          *endpoint
	socket            *websocket.Conn
	conn              *upgradedConn // below socket
	interval          time.Duration // after this time without data, the server is pinged
	closeIdle         bool          // it is closed when it carries no call for an interval
	supportsRequestID bool          // the server knows names of lock requests; that of another node does not
	goroutines        sync.WaitGroup

	received atomic.Uint64 // messages and pongs
	lastCall atomic.Int64  // when revive was called, by the wall clock in ns

	// missedCall is received plus one, as of when a hold could not be extended or unlocked in time; zero if that never happened.
	missedCall atomic.Uint64

	calls sync.Pool // *pendingCall: answered ones, for reuse

	mu         sync.Mutex
	pending    map[uint64]*pendingCall // calls without an answer, by id
	unclaimed  int                     // answers to come for which no caller waits any more
	expiry     *time.Timer             // runs expireCalls; nil until the first call
	nextExpiry time.Time               // when expiry runs next; zero if it is not set
	lastID     uint64                  // of the newest call
	writtenID  uint64                  // the newest call that was, or is being, written
	outbox     outbox                  // messages to be written
	reading    bool                    // a goroutine is reading
	idle       *time.Timer             // runs readIdle; nil if it does not
	writing    bool                    // a goroutine is writing
	body       []byte                  // buffer for the body of a call
	draining   bool                    // to be closed when no call is pending
	heartbeat  heartbeat
	err        error // why the stream ended; nil until then
}

// pendingCall is a call that waits for its answer.
type pendingCall struct {
	id       uint64
	response chan wire.Response // without a Status: the stream has ended; see also statusTimeout
	deadline time.Time          // for the answer
	received uint64             // stream.received when the call was sent
	reads    bool               // its caller reads the answer
}

// statusTimeout is the Status of an answer that did not arrive in time.
const statusTimeout = -1

var (
	errClosed   = errors.New("the connection was closed")
	errEnded    = errors.New("the connection takes no more calls")
	errFull     = errors.New("the connection carries as many calls as it may")
	errTooLarge = errors.New("the call is larger than a message may be")
)

// newStream takes over a connection. header is that of the answer to the handshake.
func newStream(e *endpoint, socket *websocket.Conn, header http.Header, interval time.Duration, closeIdle bool) *stream {
	maxMessage, _ := strconv.Atoi(header.Get("Holdfast-Max-Message"))
	s := &stream{
		endpoint:          e,
		socket:            socket,
		conn:              socket.NetConn().(*upgradedConn),
		interval:          interval,
		closeIdle:         closeIdle,
		supportsRequestID: strings.Contains(header.Get("Holdfast-Fields"), fieldRequest),
		pending:           map[uint64]*pendingCall{},
		outbox:            outbox{maxMessage: maxMessage},
	}
	socket.SetReadLimit(maxResponseSize)
	socket.SetPongHandler(func(string) error { s.received.Add(1); return nil })
	socket.SetPingHandler(func(message string) error {
		// Not in the goroutine that reads: the server may write the answer to a ping of this side and read nothing until then.
		go socket.WriteControl(websocket.PongMessage, []byte(message), time.Now().Add(time.Second))
		return nil
	})
	s.startHeartbeat()
	s.readIdle()
	return s
}

// suspect reports whether a hold could not be extended or unlocked in time and nothing was received since: a firewall or router
// may have forgotten the connection. The hold might expire before the heartbeat finds that out.
func (s *stream) suspect() bool { return s.missedCall.Load() == s.received.Load()+1 }

// drain closes the stream as soon as it carries no call. If it carries none now, it is closed on return.
func (s *stream) drain() {
	s.mu.Lock()
	s.draining = true
	idle := len(s.pending) == 0
	s.mu.Unlock()
	if idle {
		s.close(errClosed)
		s.goroutines.Wait()
	}
}

// finished reports whether a stream that takes no more calls can be closed. The caller holds mu.
func (s *stream) finished() bool { return s.draining && len(s.pending) == 0 }

// close ends the stream. Each pending call receives an answer without a Status.
func (s *stream) close(err error) {
	s.mu.Lock()
	if s.err != nil {
		s.mu.Unlock()
		return
	}
	s.err = err
	pending := s.pending
	s.pending = nil
	if s.expiry != nil {
		s.expiry.Stop()
	}
	s.heartbeat.timer.Stop()
	s.mu.Unlock()
	if err == errClosed {
		message := websocket.FormatCloseMessage(websocket.CloseNormalClosure, "")
		s.socket.WriteControl(websocket.CloseMessage, message, time.Now().Add(time.Second))
	}
	s.socket.Close()
	for _, call := range pending {
		call.response <- wire.Response{}
	}
	if err != errClosed {
		s.endpoint.caller.streamBroke()
	}
}
