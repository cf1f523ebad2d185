package redisapi

import (
	"bufio"
	"fmt"
	"net"
	"testing"
)

// BenchmarkPairs locks and unlocks over 64 connections, each with a key of its own. The
// clients cost next to nothing.
func BenchmarkPairs(b *testing.B) {
	address := serve(b, newMemory(b), Options{NonBlocking: true})
	const script = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end return 0`
	setup := dial(b, address)
	setup.send([]string{"SCRIPT", "LOAD", script})
	sha := setup.receive()
	const connections = 64
	work := make(chan struct{}, b.N)
	for range b.N {
		work <- struct{}{}
	}
	close(work)
	b.ResetTimer()
	failed := make(chan error, connections)
	for i := range connections {
		go func() { failed <- pairs(address, fmt.Sprint("key", i), sha, work) }()
	}
	for range connections {
		if err := <-failed; err != nil {
			b.Fatal(err)
		}
	}
}

func pairs(address, key, sha string, work <-chan struct{}) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	lock := fmt.Appendf(nil, "*6\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$2\r\nme\r\n$2\r\nNX\r\n$2\r\nPX\r\n$5\r\n30000\r\n", len(key), key)
	unlock := fmt.Appendf(nil, "*5\r\n$7\r\nEVALSHA\r\n$40\r\n%s\r\n$1\r\n1\r\n$%d\r\n%s\r\n$2\r\nme\r\n", sha, len(key), key)
	results := bufio.NewReader(conn)
	for range work {
		for _, step := range []struct {
			command []byte
			want    string
		}{{lock, "+OK\r\n"}, {unlock, ":1\r\n"}} {
			if _, err := conn.Write(step.command); err != nil {
				return err
			}
			if got, err := results.ReadString('\n'); err != nil || got != step.want {
				return fmt.Errorf("got %q, %v", got, err)
			}
		}
	}
	return nil
}
