package apitest

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

// Conn is a raw connection to a Server, for tests that write HTTP by hand.
type Conn struct {
	net.Conn
	T testing.TB
}

// Dial opens a raw connection, whose deadline is Timeout from now.
func (s *Server) Dial() *Conn {
	s.T.Helper()
	conn, err := net.Dial("tcp", s.Address)
	if err != nil {
		s.T.Fatal(err)
	}
	s.T.Cleanup(func() { conn.Close() })
	if err := conn.SetDeadline(time.Now().Add(Timeout)); err != nil {
		s.T.Fatal(err)
	}
	return &Conn{conn, s.T}
}

// Send writes text to the connection.
func (c *Conn) Send(text string) {
	c.T.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.T.Fatal(err)
	}
}

// ReadAll reads until the server closes the connection, and returns everything it received.
func (c *Conn) ReadAll() string {
	c.T.Helper()
	var all bytes.Buffer
	if _, err := io.Copy(&all, c); err != nil {
		c.T.Fatalf("%v after %q", err, all.String())
	}
	return all.String()
}
