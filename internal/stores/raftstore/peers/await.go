package peers

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

// AwaitHandshake returns the first handshake that another node sends, or nil if none arrives within
// timeout. It rejects every connection that it accepts. It must not be called after Serve.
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
					default: // only the first handshake is needed
					}
				}
			})
		case handshake := <-handshakes:
			return handshake, nil
		case <-timedOut:
			reading.Wait() // finish the connections that arrived before the timeout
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

// rejectHandshake reads a handshake from conn, rejects it and closes conn. It returns nil if the
// first line is not a valid handshake.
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
