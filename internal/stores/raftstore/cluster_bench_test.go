package raftstore

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"testing"
)

// BenchmarkThreeNodes is BenchmarkDurable for a cluster of three nodes, compared with a bare file and its two copies. All nodes
// and files are in this process.
func BenchmarkThreeNodes(b *testing.B) {
	for _, n := range crowds {
		b.Run(fmt.Sprintf("goroutines=%d", n), func(b *testing.B) {
			leader, _ := leaderOf(b, cluster(b, "a", "b", "c"))
			comparePairs(b, n, leader.Store, newReplicatedFile(b, newFollowers(b)))
		})
	}
}

// followers simulates two replicas that receive a bareFile's batches over TCP. The methods of a nil
// *followers do nothing.
type followers struct {
	conns    [2]net.Conn
	received chan int // the index of a file that has synced its next batch
	synced   [2]int   // batches of each file
	sent     int      // batches
}

func newFollowers(b *testing.B) *followers {
	all := &followers{received: make(chan int, 4096)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer listener.Close()
	for i := range all.conns {
		if all.conns[i], err = net.Dial("tcp", listener.Addr().String()); err != nil {
			b.Fatal(err)
		}
		accepted, err := listener.Accept()
		if err != nil {
			b.Fatal(err)
		}
		file := newBareFile(b)
		go file.follow(accepted)
		go func() {
			for ack := make([]byte, 1); ; all.received <- i {
				if _, err := io.ReadFull(all.conns[i], ack); err != nil {
					return
				}
			}
		}()
		b.Cleanup(func() { all.conns[i].Close() })
	}
	return all
}

// follow appends the data from leader to the file and acknowledges each batch with one byte.
func (f *bareFile) follow(leader net.Conn) {
	defer leader.Close()
	for head := make([]byte, 4); ; {
		if _, err := io.ReadFull(leader, head); err != nil {
			return
		}
		batch := make([]byte, binary.BigEndian.Uint32(head))
		if _, err := io.ReadFull(leader, batch); err != nil {
			return
		}
		f.append(len(batch) / recordSize)
		leader.Write(head[:1])
	}
}

// send sends a batch to both files.
func (a *followers) send(batch []byte) {
	if a == nil {
		return
	}
	a.sent++
	message := append(binary.BigEndian.AppendUint32(nil, uint32(len(batch))), batch...)
	for _, conn := range a.conns {
		conn.Write(message)
	}
}

// await waits until one follower has acknowledged all batches, which makes a quorum with the
// leader.
func (a *followers) await() {
	for a != nil && max(a.synced[0], a.synced[1]) < a.sent {
		a.synced[<-a.received]++
	}
}
