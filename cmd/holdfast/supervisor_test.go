package main

import (
	"net"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// supervisorSocket is the socket of a script's supervisor.
type supervisorSocket struct{ *net.UnixConn }

// supervisorKey is the key under which testscript stores a script's supervisorSocket.
type supervisorKey struct{}

func supervise(ts *testscript.TestScript, neg bool, args []string) {
	path := ts.MkAbs("notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	ts.Check(err)
	ts.Defer(func() { socket.Close() })
	ts.Setenv("NOTIFY_SOCKET", path)
	ts.Value(supervisorKey{}).(*supervisorSocket).UnixConn = socket
}

func notified(ts *testscript.TestScript, neg bool, args []string) {
	for got := ""; got != args[0]; {
		socket, message := ts.Value(supervisorKey{}).(*supervisorSocket), make([]byte, 1000)
		socket.SetReadDeadline(time.Now().Add(testTimeout))
		n, err := socket.Read(message)
		if err != nil {
			ts.Fatalf("no message %q: the last one was %q, then %v", args[0], got, err)
		}
		got = string(message[:n])
	}
}
