package peers

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// AwaitCall returns the first greeting of another node, or nil if none arrives within the timeout. Until it returns, it refuses
// all connections.
func (p *Port) AwaitHandshake(ctx context.Context, timeout time.Duration) (*Handshake, error) {
	ctx, cancel := context.WithCancel(ctx)
	handshakes := make(chan *Handshake, 1)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	timedOut := time.After(timeout)
	for {
		select {
		case conn := <-p.accepted:
			reading.Go(func() {
				if handshake := rejectHandshake(ctx, conn); handshake != nil {
					select {
					case handshakes <- handshake:
					default: // AwaitCall needs only the first greeting
					}
				}
			})
		case handshake := <-handshakes:
			return handshake, nil
		case <-timedOut:
			reading.Wait() // connections that arrived in time count
			select {
			case handshake := <-handshakes:
				return handshake, nil
			default:
				return nil, nil
			}
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// refuseCall reads the first line of a connection, and refuses the connection. It returns nil if the line is not a greeting of a
// node.
func rejectHandshake(ctx context.Context, conn net.Conn) *Handshake {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(Timeout))
	line, err := readLine(conn)
	if err != nil {
		return nil
	}
	handshake, ok := parseHandshake(line)
	if !ok {
		return nil
	}
	fmt.Fprintf(conn, "%sthis node has an empty disk, and is in no cluster yet\n", rejectionPrefix)
	return &handshake
}
