// Package freeport allocates TCP ports for the servers that tests and benchmarks start.
package freeport

import (
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"testing"
)

// All ports are below the ephemeral range, which starts at 32768 on Linux, so that an outgoing
// connection cannot take a port while its server is down.
const (
	firstPort = 10_000
	blocks    = 400
	blockSize = 50
)

// own holds the ports that this process has reserved. The process reserves whole blocks, by
// listening on the first port of each block until it exits. Other processes that use this package
// therefore never allocate from the same block.
var own struct {
	sync.Mutex
	next, end int // the unused ports of the latest block
	listeners []net.Listener
}

// Get returns a free TCP port on 127.0.0.1. It never returns the same port twice, or a port that it
// has returned in another running process. Get is safe for concurrent use.
func Get() (port int, err error) {
	own.Lock()
	defer own.Unlock()
	for range 2 * blockSize {
		if own.next == own.end {
			if err := takeBlock(); err != nil {
				return 0, err
			}
		}
		port = own.next
		own.next++
		var listener net.Listener
		if listener, err = listen(port); err == nil {
			return port, listener.Close()
		}
	}
	return 0, err
}

func takeBlock() (err error) {
	for _, block := range rand.Perm(blocks) {
		first := firstPort + block*blockSize
		var listener net.Listener
		if listener, err = listen(first); err == nil {
			own.listeners = append(own.listeners, listener)
			own.next, own.end = first+1, first+blockSize
			return nil
		}
	}
	return err
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
}

// Port is like Get, but fails the test on error.
func Port(t testing.TB) int {
	t.Helper()
	port, err := Get()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// Address is like Port, but returns an address of the form "127.0.0.1:port".
func Address(t testing.TB) string {
	t.Helper()
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(Port(t)))
}
