// Command floor measures a lower bound on the cost of a lock and unlock: two round trips with
// messages of typical size over one TCP connection, with no processing. With --file, the server
// also writes each message to a file and syncs it before responding.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/alecthomas/kong"

	"holdfast/internal/bench"
	"holdfast/internal/platform/durable"
)

// Typical sizes of a lock request and its response on the stream, in bytes.
const (
	requestSize  = 118
	responseSize = 100
)

type program struct {
	Serve serve `cmd:"" help:"Answer messages until the process is stopped."`
	Run   run   `cmd:"" help:"Measure such a server."`
}

func main() {
	var p program
	parsed := kong.Parse(&p, kong.Name("floor"), kong.Description("Measures messages over TCP."))
	bench.Main("floor", func(ctx context.Context) error {
		parsed.BindTo(ctx, (*context.Context)(nil))
		return parsed.Run()
	})
}

type serve struct {
	File string `placeholder:"FILE" help:"Write each message to this file, and sync it."`
}

// fileSize is the size of the file. Writes wrap around, so that the size never changes, as with a
// preallocated log.
const fileSize = 4 << 20

func (s *serve) Run() error {
	var file *os.File
	if s.File != "" {
		if err := durable.WriteFile(s.File, make([]byte, fileSize)); err != nil {
			return err
		}
		opened, err := os.OpenFile(s.File, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		file = opened
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(listener.Addr())
	for {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		go respond(conn, file)
	}
}

// respond replies to each message on conn until the connection closes.
func respond(conn net.Conn, file *os.File) {
	defer conn.Close()
	message := make([]byte, requestSize)
	for at := int64(0); ; at = (at + requestSize) % (fileSize - requestSize) {
		if _, err := io.ReadFull(conn, message); err != nil {
			return
		}
		if file != nil {
			if _, err := file.WriteAt(message, at); err != nil {
				return
			}
			if err := durable.SyncData(file); err != nil {
				return
			}
		}
		if _, err := conn.Write(message[:responseSize]); err != nil {
			return
		}
	}
}

type run struct {
	bench.Load
	Addr string `required:"" placeholder:"HOST:PORT" help:"Where the other program listens."`
	JSON bool   `name:"json" help:"Print the result as one line of JSON, latencies in microseconds."`
}

func (r *run) Run(ctx context.Context) error {
	conns := make([]net.Conn, r.Clients)
	for i := range conns {
		conn, err := net.Dial("tcp", r.Addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		conns[i] = conn
	}
	result, err := bench.Run(ctx, r.Load, func(i int, _ string) bench.Owner { return caller{conns[i]} })
	if err != nil {
		return err
	}
	result.Target, result.Calls, result.Conns = r.Addr, "messages", r.Clients
	return result.Print(os.Stdout, r.JSON)
}

// caller is a bench.Owner that makes one round trip for each lock and each unlock.
type caller struct{ net.Conn }

func (c caller) Lock(context.Context, string) error   { return c.call() }
func (c caller) Unlock(context.Context, string) error { return c.call() }

func (c caller) call() error {
	var message [requestSize]byte
	if _, err := c.Write(message[:]); err != nil {
		return err
	}
	_, err := io.ReadFull(c, message[:responseSize])
	return err
}
