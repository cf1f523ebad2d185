package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
	"unicode"

	"github.com/hashicorp/raft"
)

// Handshake is the first line that a node sends on a new connection:
//
//	holdfast/1 PURPOSE CLUSTER FROM TO
//
// FROM and TO are the IDs of the sending and the receiving node. The response is the line "ok", or
// "no" followed by a reason. The handshake ensures that a node never handles a message meant for
// another cluster or for a previous node at its address. FROM is not checked; it only appears in
// log and error messages.
type Handshake struct{ Purpose, Cluster, From, To string }

// Values of Handshake.Purpose.
const (
	ForRaft = "raft" // hashicorp/raft's own messages
	ForAPI  = "api"  // API requests that a follower forwards to the leader
	ForRPC  = "ask"  // see Request
)

const (
	protocol        = "holdfast/1"
	maxLine         = 512 // bytes
	rejectionPrefix = "no "

	// Timeout limits connecting, the handshake, and each RPC.
	Timeout = 5 * time.Second
)

// parseHandshake parses line and reports whether it is a valid handshake.
func parseHandshake(line string) (Handshake, bool) {
	words := strings.Split(line, " ")
	if len(words) != 5 || words[0] != protocol || !isPrintable(line) {
		return Handshake{}, false
	}
	return Handshake{words[1], words[2], words[3], words[4]}, true
}

// isPrintable reports whether line is safe to log without escaping.
func isPrintable(line string) bool {
	return !strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) })
}

// rejectionReason returns why a connection must be rejected, or "" if it is acceptable. isNode
// reports whether its first line was a valid handshake.
func (p *Port) rejectionReason(handshake Handshake, isNode bool) (reason string) {
	switch {
	case !isNode:
		return "this port is for nodes of a cluster that speak " + protocol
	case handshake.Cluster != p.cluster:
		return fmt.Sprintf("node %s is of cluster %s, not of %s", p.id, p.cluster, handshake.Cluster)
	case handshake.To != p.id:
		return fmt.Sprintf("this is node %s, not %s", p.id, handshake.To)
	case handshake.Purpose != ForRaft && handshake.Purpose != ForAPI && handshake.Purpose != ForRPC:
		return fmt.Sprintf("this node knows no connections for %q", handshake.Purpose)
	}
	return ""
}

// Dial connects to node and performs the handshake. The purpose must be ForRaft, ForAPI or ForRPC.
func (p *Port) Dial(ctx context.Context, purpose string, node raft.ServerAddress) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	id, address := SplitAddress(node)
	conn, err := p.options.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	unhook := context.AfterFunc(ctx, func() { conn.Close() })
	_, err = fmt.Fprintf(conn, "%s %s %s %s %s\n", protocol, purpose, p.cluster, p.id, id)
	var line string
	if err == nil {
		line, err = readLine(conn)
	}
	reason, refused := strings.CutPrefix(line, rejectionPrefix)
	switch {
	case !unhook():
		err = context.Cause(ctx)
	case err == nil && refused:
		err = fmt.Errorf("%s rejected the connection: %s", address, reason)
	case err == nil && line != "ok":
		err = fmt.Errorf("%s is not the port of a node", address)
	case err == nil:
		return conn, nil
	}
	conn.Close()
	// Report the failure as a "dial" error, from which an HTTP client can tell that no request was
	// sent.
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

// readLine reads one line from conn. It is unbuffered, so that it consumes nothing after the line.
func readLine(conn net.Conn) (string, error) {
	var line []byte
	var b [1]byte
	for len(line) < maxLine {
		if _, err := conn.Read(b[:]); err != nil {
			return "", err
		}
		if b[0] == '\n' {
			return string(line), nil
		}
		line = append(line, b[0])
	}
	return "", errors.New("the first line is too long")
}
