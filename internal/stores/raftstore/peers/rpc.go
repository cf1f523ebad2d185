package peers

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"holdfast"
	"holdfast/internal/locks/table"
)

// Question is a line of JSON from one node to another. Nodes ignore fields that they do not know, so
// nodes of two versions understand each other.
type Request struct {
	Op string `json:"op"`

	ID        string `json:"id,omitempty"`    // join, member: the node
	Peer      string `json:"peer,omitempty"`  // join: host:port at which the others reach the node
	EmptyDisk bool   `json:"fresh,omitempty"` // join: the node has no state yet
	Voter     bool   `json:"voter,omitempty"` // join: the node has caught up, and asks to become a voter

	Level table.Level `json:"level,omitempty"` // join: the highest level of the table that the node knows

	UID    string           `json:"uid,omitempty"`    // release, revoke: the owner
	Tokens []holdfast.Token `json:"tokens,omitempty"` // release, revoke: its holds
	Age    time.Duration    `json:"exp,omitempty"`    // release: the age of the request
	Note   string           `json:"note,omitempty"`   // release: the note that the only hold must have; empty for any

	Term uint64 `json:"term,omitempty"` // revoke: the last term in which the sender led

	Sender slog.Attr `json:"-"` // the sender, for the audit log
}

const (
	OpState  = "state"  // how far is this node?
	OpJoin   = "join"   // to the leader: admit this node
	OpMember = "member" // to the leader: is this node a member?
	OpTerm   = "term"   // what is the latest term that this node knows?

	OpRevoke  = "revoke"  // to the leader: revoke the holds of a grant that an earlier leader could not deliver
	OpRelease = "release" // to the leader: release these holds, unless they were extended since the request arrived, Exp ago
)

// ReleaseQuestion returns a question that asks the leader to apply an unlock that arrived the time `ago` before now.
// Question.Unlock is the inverse.
func NewReleaseRequest(req holdfast.UnlockRequest, ago time.Duration) Request {
	return Request{Op: OpRelease, UID: req.UID, Tokens: req.Tokens, Age: ago}
}

// Unlock returns the unlock in a question with AskRelease.
func (q Request) Unlock() holdfast.UnlockRequest {
	return holdfast.UnlockRequest{UID: q.UID, Tokens: q.Tokens}
}

type Response struct {
	Error string `json:"refusal,omitempty"` // why there is no answer
	Retry bool   `json:"again,omitempty"`   // with a refusal: try again, perhaps at another node

	API     string `json:"api,omitempty"`
	Applied uint64 `json:"applied,omitempty"` // the last entry that this node has applied
	Last    uint64 `json:"last,omitempty"`    // join, state: the last entry of the node's log
	Since   uint64 `json:"since,omitempty"`   // join: the index of a log entry after which the node is a member
	Member  bool   `json:"member,omitempty"`
	Term    uint64 `json:"term,omitempty"`

	Level table.Level `json:"level,omitempty"` // state: the highest level of the table that this node knows
}

const maxMessageSize = 64 << 10 // bytes, also of an answer

type RPCConn struct {
	conn   net.Conn
	lines  *bufio.Reader
	unhook func() bool
}

// dialQuestions connects to a node. The connection is closed when ctx ends.
func (p *Port) dialRPC(ctx context.Context, node raft.ServerAddress) (*RPCConn, error) {
	conn, err := p.Dial(ctx, ForRPC, node)
	if err != nil {
		return nil, err
	}
	return &RPCConn{
		conn: conn, lines: bufio.NewReaderSize(conn, maxMessageSize),
		unhook: context.AfterFunc(ctx, func() { conn.Close() }),
	}, nil
}

func (c *RPCConn) call(q Request) (r Response, err error) {
	c.conn.SetDeadline(time.Now().Add(Timeout))
	if err := json.NewEncoder(c.conn).Encode(q); err != nil {
		return Response{}, err
	}
	line, err := c.lines.ReadSlice('\n')
	if err != nil {
		return Response{}, err
	}
	return r, json.Unmarshal(line, &r)
}

// AwaitEnd waits until the other node has closed the connection, or until the given time, and reports whether it is closed. It
// must not be called while a question is unanswered.
func (c *RPCConn) AwaitClose(until time.Time) bool {
	c.conn.SetReadDeadline(until)
	_, err := c.lines.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// Close closes the connection, if c is not nil.
func (c *RPCConn) Close() {
	if c != nil {
		c.unhook()
		c.conn.Close()
	}
}

// Ask sends a question to another node over a new connection.
func (p *Port) Call(ctx context.Context, node raft.ServerAddress, q Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	conn, r, err := p.CallOver(ctx, nil, node, q)
	conn.Close()
	return r, err
}

// AskOver sends a question over a connection, which may be nil. It returns the connection for the next question; nil if there is
// none. The other node may have closed an idle connection, so AskOver reconnects once after an error.
func (p *Port) CallOver(ctx context.Context, conn *RPCConn, node raft.ServerAddress, q Request) (*RPCConn, Response, error) {
	if conn != nil {
		if r, err := conn.call(q); err == nil {
			return conn, r, nil
		}
		conn.Close()
	}
	conn, err := p.dialRPC(ctx, node)
	if err != nil {
		return nil, Response{}, err
	}
	r, err := conn.call(q)
	if err != nil {
		conn.Close()
		return nil, Response{}, err
	}
	return conn, r, nil
}

// answerQuestions answers the questions on a connection until it ends.
func (p *Port) serveRPC(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(p.rpcCtx, func() { conn.Close() })()
	lines := bufio.NewReaderSize(conn, maxMessageSize)
	for {
		conn.SetDeadline(time.Now().Add(time.Minute))
		line, err := lines.ReadSlice('\n')
		var q Request
		if err != nil || json.Unmarshal(line, &q) != nil {
			return
		}
		q.Sender = senderOf(conn)
		if json.NewEncoder(conn).Encode(p.handler(q)) != nil {
			return
		}
	}
}

// senderOf returns the address at the other end, and the name in its certificate.
func senderOf(conn net.Conn) slog.Attr {
	known := []slog.Attr{slog.String("remote", conn.RemoteAddr().String())}
	if secured, ok := conn.(*tls.Conn); ok {
		if shown := secured.ConnectionState().PeerCertificates; len(shown) > 0 {
			known = append(known, slog.String("name", shown[0].Subject.CommonName))
		}
	}
	return slog.GroupAttrs("by", known...)
}
