package redischeck

import (
	"crypto/tls"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"
)

const replyTimeout = time.Minute

// pipeline is a Redis connection that never retries a command. Concurrent callers do not wait for each
// other's replies before they send. As in ioredis, each call is one write, and so one TLS record.
type pipeline struct {
	conn   net.Conn
	closed atomic.Bool
	in     []byte // unparsed replies; owned by the caller whose turn it is to read

	mu   sync.Mutex
	last chan struct{} // closed when the latest caller has read its replies; nil at first
}

func dial(s *server) (*pipeline, error) {
	dialer := &net.Dialer{Timeout: replyTimeout}
	p := new(pipeline)
	var err error
	if s.tls == nil {
		p.conn, err = dialer.Dial("tcp", s.redis)
	} else {
		p.conn, err = tls.DialWithDialer(dialer, "tcp", s.redis, s.tls)
	}
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (p *pipeline) close() {
	p.closed.Store(true)
	p.conn.Close()
}

// do sends commands and returns the last reply. If the connection fails or the timeout passes, it
// closes the connection and returns unknown.
func (p *pipeline) do(timeout time.Duration, commands ...[]string) string {
	var out []byte
	for _, words := range commands {
		out = redcon.AppendArray(out, len(words))
		for _, word := range words {
			out = redcon.AppendBulkString(out, word)
		}
	}
	done := make(chan struct{})
	defer close(done)
	p.mu.Lock()
	turn := p.last
	p.last = done
	if _, err := p.conn.Write(out); err != nil {
		p.close()
	}
	p.mu.Unlock()
	if turn != nil {
		<-turn
	}

	p.conn.SetReadDeadline(time.Now().Add(timeout))
	buffer := make([]byte, 1024)
	for missing := len(commands); !p.closed.Load(); {
		if size, reply := redcon.ReadNextRESP(p.in); size > 0 {
			p.in = p.in[size:]
			missing--
			if missing == 0 {
				return formatReply(reply)
			}
			continue
		}
		n, err := p.conn.Read(buffer)
		if err != nil {
			p.close()
		}
		p.in = append(p.in, buffer[:n]...)
	}
	return unknown
}

// sharedPipelines keeps one pipeline per server. The zero value is ready to use.
type sharedPipelines struct {
	mu   sync.Mutex
	open map[*server]*pipeline
}

// to returns the pipeline to s, and reconnects if it has failed.
func (all *sharedPipelines) to(s *server) (*pipeline, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if p := all.open[s]; p != nil && !p.closed.Load() {
		return p, nil
	}
	p, err := dial(s)
	if err != nil {
		return nil, err
	}
	if all.open == nil {
		all.open = map[*server]*pipeline{}
	}
	all.open[s] = p
	return p, nil
}

// do sends one command to s, and returns the reply.
func (all *sharedPipelines) do(s *server, timeout time.Duration, command string) string {
	p, err := all.to(s)
	if err != nil {
		return unknown
	}
	return p.do(timeout, strings.Fields(command))
}

func (all *sharedPipelines) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, p := range all.open {
		p.close()
	}
}

func formatReply(r redcon.RESP) string {
	switch raw := string(r.Raw); {
	case raw == "$-1\r\n", raw == "*-1\r\n":
		return null
	case strings.HasPrefix(raw, contended):
		return contended
	case r.Type == redcon.Error:
		return strings.Fields(raw)[0]
	case r.Type == redcon.Array:
		var elements []string
		r.ForEach(func(element redcon.RESP) bool {
			elements = append(elements, formatReply(element))
			return true
		})
		return array(elements)
	}
	return r.String()
}
