package main

import (
	"context"
	"io"
	"net"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/rogpeppe/go-internal/testscript"
)

// lossyProxy is a TCP proxy that closes a connection instead of forwarding one response. It works
// for both HTTP and the stream, because a server's WebSocket frames are not masked.
type lossyProxy struct {
	server    string
	pattern   *regexp.Regexp
	remaining atomic.Int64 // counts down the responses that match pattern; the one at zero is dropped
	onLoss    func()       // is called before the client can notice the loss
}

// lose implements the script command "lose"; see TestScripts.
func lose(ts *testscript.TestScript, _ bool, args []string) {
	nth, err := strconv.ParseInt(args[0], 10, 64)
	ts.Check(err)
	server, err := url.Parse(ts.Getenv("SERVER"))
	ts.Check(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	ts.Check(err)
	ts.Setenv("PROXY", "http://"+listener.Addr().String())

	// The listener stays open during an outage, so that no other test can get its port.
	up, goDown := context.WithCancel(context.Background())
	marker := ts.MkAbs("lost")
	p := &lossyProxy{server: server.Host, pattern: regexp.MustCompile(args[1])}
	p.remaining.Store(nth)
	p.onLoss = func() {
		os.WriteFile(marker, nil, 0o600) // the script fails if the file is missing
		if args[len(args)-1] == "down" {
			goDown()
		}
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.forward(up, conn) })
		}
	})
	ts.Defer(func() {
		listener.Close()
		goDown()
		running.Wait()
	})
}

// forward copies between client and the server until either disconnects, ctx is done, or a response
// is dropped.
func (p *lossyProxy) forward(ctx context.Context, client net.Conn) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", p.server)
	if err != nil {
		return
	}
	defer server.Close()
	stop := context.AfterFunc(ctx, func() { server.Close() })
	defer stop()
	go func() {
		io.Copy(server, client)
		server.Close()
	}()
	// The server writes a short response in one piece, so a single read returns all of it.
	buffer := make([]byte, 64<<10)
	for {
		n, err := server.Read(buffer)
		if err != nil || ctx.Err() != nil {
			return
		}
		if p.pattern.Match(buffer[:n]) && p.remaining.Add(-1) == 0 {
			p.onLoss()
			return
		}
		if _, err := client.Write(buffer[:n]); err != nil {
			return
		}
	}
}
