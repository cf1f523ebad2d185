package redisconn

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
)

const (
	// maxPrimaryDials limits the connection attempts in one search for the primary.
	maxPrimaryDials = 20

	// searchPause is how long the dialer stops searching for the primary after a search has found
	// only replicas. During the pause, it connects without checking the role. Each search opens
	// many connections, so the pause limits the load on Redis while there is no primary.
	searchPause = time.Second

	// maxHelloReply limits the size of the reply to HELLO, in bytes.
	maxHelloReply = 64 << 10
)

// primaryDialer connects to the primary through an address that also leads to replicas. rueidis may
// open a new connection at any time, so the dialer checks the role on every connection.
type primaryDialer struct {
	credentials func(rueidis.AuthCredentialsContext) (rueidis.AuthCredentials, error)
	lastFailure atomic.Pointer[time.Time] // when a search last found only replicas
}

func newPrimaryDialer(option rueidis.ClientOption) *primaryDialer {
	d := &primaryDialer{credentials: option.AuthCredentialsFn}
	if d.credentials == nil {
		d.credentials = func(rueidis.AuthCredentialsContext) (rueidis.AuthCredentials, error) {
			return rueidis.AuthCredentials{Username: option.Username, Password: option.Password}, nil
		}
	}
	return d
}

// dial connects to address repeatedly until it reaches the primary, and returns that connection.
//
// dial gives up if it reaches only replicas, or if a server does not reveal its role. It then
// returns a new connection without checking the role. If that connection leads to a replica, the
// caller finds out from Redis's error replies.
func (d *primaryDialer) dial(ctx context.Context, address string, dialer *net.Dialer, config *tls.Config) (net.Conn, error) {
	connect := dialer.DialContext
	if config != nil {
		connect = (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext
	}
	if failed := d.lastFailure.Load(); failed != nil && time.Since(*failed) < searchPause {
		return connect(ctx, "tcp", address)
	}
	began := time.Now()
	for dials := 0; dials < maxPrimaryDials && time.Since(began) < dialer.Timeout; dials++ {
		conn, err := connect(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		role, err := d.readRole(ctx, conn, dialer.Timeout)
		if err == nil && role == "master" {
			return conn, nil
		}
		conn.Close()
		if err != nil {
			return nil, err
		}
		if role == "" {
			return connect(ctx, "tcp", address)
		}
	}
	now := time.Now()
	d.lastFailure.Store(&now)
	return connect(ctx, "tcp", address)
}

// readRole returns the role of the server: "master", "replica", or "" if it rejects the request. It
// uses HELLO, which needs no ACL permission and also works while Redis loads its data.
func (d *primaryDialer) readRole(ctx context.Context, conn net.Conn, timeout time.Duration) (string, error) {
	credentials, err := d.credentials(rueidis.AuthCredentialsContext{Address: conn.RemoteAddr()})
	if err != nil {
		return "", err
	}
	command := []string{"HELLO", "2"}
	if credentials.Username != "" || credentials.Password != "" {
		command = append(command, "AUTH", cmp.Or(credentials.Username, "default"), credentials.Password)
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	reply, err := roundTrip(conn, command)
	if !stop() {
		return "", ctx.Err()
	}
	if errors.Is(err, errNotRESP) {
		return "", nil
	}
	for i := 0; i+1 < len(reply); i += 2 {
		if reply[i] == "role" {
			return reply[i+1], err
		}
	}
	return "", err
}

// roundTrip sends a command and returns the elements of the reply, or nil if it is not an array.
func roundTrip(conn net.Conn, command []string) ([]string, error) {
	request := fmt.Appendf(nil, "*%d\r\n", len(command))
	for _, word := range command {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := conn.Write(request); err != nil {
		return nil, err
	}
	_, elements, err := readValue(bufio.NewReader(io.LimitReader(conn, maxHelloReply)))
	return elements, err
}

var errNotRESP = errors.New("the reply is not in the Redis protocol")

// readValue reads one RESP2 value. It returns the text of a scalar or the elements of an array. A
// nested array becomes an empty element.
func readValue(r *bufio.Reader) (text string, elements []string, err error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return "", nil, err
	}
	kind, rest := line[0], strings.TrimSpace(line[1:])
	if kind == '+' || kind == '-' || kind == ':' {
		return rest, nil, nil
	}
	length, err := strconv.Atoi(rest)
	switch {
	case err != nil || length > maxHelloReply || kind != '$' && kind != '*':
		return "", nil, errNotRESP
	case length < 0:
		return "", nil, nil
	case kind == '$':
		data := make([]byte, length+len("\r\n"))
		_, err := io.ReadFull(r, data)
		return string(data[:length]), nil, err
	}
	for range length {
		element, _, err := readValue(r)
		if err != nil {
			return "", nil, err
		}
		elements = append(elements, element)
	}
	return "", elements, nil
}
