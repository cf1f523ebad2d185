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

// Greeting is the first line of a connection:
//
//	holdfast/1 PURPOSE CLUSTER FROM TO
//
// The answer is the line "ok", or "no" and a reason. So a node never handles a message for another cluster, or for the former
// node at its address. FROM is only logged.
type Handshake struct{ Purpose, Cluster, From, To string }

const (
	ForRaft = "raft" // the messages of hashicorp/raft
	ForAPI  = "api"  // the API of the leader, for requests that a follower forwards
	ForRPC  = "ask"  // see Question
)

const (
	protocol        = "holdfast/1"
	maxLine         = 512 // bytes
	rejectionPrefix = "no "

	// GreetTimeout limits how long connecting, a first line or the answer to a question may take.
	Timeout = 5 * time.Second
)

// parseGreeting returns false if the line is not a greeting of a node.
func parseHandshake(line string) (Handshake, bool) {
	words := strings.Split(line, " ")
	if len(words) != 5 || words[0] != protocol || !isPrintable(line) {
		return Handshake{}, false
	}
	return Handshake{words[1], words[2], words[3], words[4]}, true
}

// isPrintable reports whether a line may be logged unchanged.
func isPrintable(line string) bool {
	return !strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) })
}

// check returns the reason to refuse a connection; "" if there is none.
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
		err = fmt.Errorf("%s refuses: %s", address, reason)
	case err == nil && line != "ok":
		err = fmt.Errorf("%s is not the port of a node", address)
	case err == nil:
		return conn, nil
	}
	conn.Close()
	// The client recognises by this type of error that no request was sent.
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
}

// readLine reads a line, and no byte after it.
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
