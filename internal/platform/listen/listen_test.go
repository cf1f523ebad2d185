package listen

import (
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
)

// twoAddresses skips a test on a machine without ::1.
func twoAddresses(t *testing.T) {
	socket, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		t.Skip(err)
	}
	socket.Close()
}

func listen(t *testing.T, address string) *Listener {
	t.Helper()
	l, err := TCP(net.ListenConfig{}, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func portOf(l net.Listener) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return port
}

func TestLocalhostIsBothAddresses(t *testing.T) {
	twoAddresses(t)
	for _, name := range []string{"localhost", "LocalHost."} {
		l := listen(t, name+":0")
		for _, host := range []string{"127.0.0.1", "::1"} {
			client, err := net.Dial("tcp", net.JoinHostPort(host, portOf(l)))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			server, err := l.Accept()
			if err != nil || server.RemoteAddr().String() != client.LocalAddr().String() {
				t.Errorf("%s: accepted %v, %v, want the connection to %s", name, server, err, host)
			}
			client.Close()
			server.Close()
		}
	}
}

func TestPortOfLocalhostIsTakenAtOneAddress(t *testing.T) {
	twoAddresses(t)
	other := listen(t, "[::1]:0")
	l, err := TCP(net.ListenConfig{}, "localhost:"+portOf(other))
	if half, ok := errors.AsType[*LocalhostConflictError](err); !ok || half.Address != other.Addr().String() {
		t.Errorf("got %v, %v, want an error that names the address", l, err)
	}
	free := listen(t, "127.0.0.1:"+portOf(other)) // the failed attempt has left nothing
	free.Close()
}

func TestAnyPortIsFreeAtBothAddresses(t *testing.T) {
	twoAddresses(t)
	refusals := 3
	config := net.ListenConfig{Control: func(_, address string, _ syscall.RawConn) error {
		if refusals > 0 && strings.HasPrefix(address, "[::1]") && address != "[::1]:0" {
			refusals--
			return syscall.EADDRINUSE
		}
		return nil
	}}
	l, err := TCP(config, "localhost:0")
	if err != nil || refusals > 0 {
		t.Fatalf("got %v, with %d refusals left", err, refusals)
	}
	l.Close()
}

func TestMachineWithOneAddress(t *testing.T) {
	config := net.ListenConfig{Control: func(_, address string, _ syscall.RawConn) error {
		if strings.HasPrefix(address, "[::1]") {
			return syscall.EADDRNOTAVAIL
		}
		return nil
	}}
	l, err := TCP(config, "localhost:0")
	if err != nil || len(l.sockets) != 1 {
		t.Fatalf("got %v, %v, want the address that there is", l, err)
	}
	l.Close()
}

func TestLentListenerLeavesItsOwnerOpen(t *testing.T) {
	l := listen(t, "127.0.0.1:0")
	lent := l.Lend()
	go lent.Close()
	if conn, err := lent.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("got %v, %v, want that the lent one is closed", conn, err)
	}
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
}
