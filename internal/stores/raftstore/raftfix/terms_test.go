package raftfix

import (
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// A heartbeat is handled concurrently with raft's main goroutine only in the current term, which cannot change at the same time.
func TestHeartbeatDoesNotSetTermBack(t *testing.T) {
	const slow = time.Hour
	for name, c := range map[string]struct {
		sent       uint64
		writing    bool // term 4 is being written to the disk
		concurrent bool
	}{
		"of the present term":                   {sent: 3, concurrent: true},
		"of a newer one":                        {sent: 4},
		"of an older one":                       {sent: 2},
		"of the previous one, which was slower": {sent: 3, writing: true},
		"of the one that is being written":      {sent: 4, writing: true, concurrent: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
				memory.SetUint64(KeyCurrentTerm, 3)
				terms, err := NewTerms(memory)
				if err != nil {
					t.Fatal(err)
				}
				m := NewTransport(raftsim.NewTransport(raftsim.NewNetwork(1, 1), 0, "n0@"), Options{Log: memory, Terms: terms, Snapshots: memory, Admission: isAdmitted})
				defer m.Close()
				concurrent := make(chan raft.RPC, 1)
				m.SetHeartbeatHandler(func(rpc raft.RPC) {
					if err := terms.SetUint64(KeyCurrentTerm, c.sent); err != nil { // as raft does if it believes that it is a candidate
						t.Error(err)
					}
					concurrent <- rpc
				})
				began := time.Now()
				if c.writing {
					memory.Change(func(d *raftsim.Disk) { d.MaxWrite = slow })
					go terms.SetUint64(KeyCurrentTerm, 4)
					synctest.Wait()
				}
				go m.Network.(*raftsim.Transport).Deliver(&raft.AppendEntriesRequest{Term: c.sent}, nil)
				select {
				case <-concurrent:
					if !c.concurrent {
						t.Error("the heartbeat is handled outside the main goroutine")
					}
				case <-m.Consumer():
					if c.concurrent {
						t.Error("the main goroutine handles the heartbeat")
					}
				}
				if waited := time.Since(began) > time.Millisecond; waited != c.writing {
					t.Errorf("the heartbeat was handled after %v", time.Since(began))
				}
			})
		})
	}
}

// A node that cannot read its term must not start with term 0.
func TestUnreadableTermIsError(t *testing.T) {
	if terms, err := NewTerms(unread{errors.New("not found")}); err != nil || terms.term.Load() != 0 {
		t.Errorf("on an empty disk: %v", err)
	}
	if _, err := NewTerms(unread{io.ErrUnexpectedEOF}); err != io.ErrUnexpectedEOF {
		t.Errorf("on a broken disk: %v", err)
	}
}

// unread is a store that fails every call with err.
type unread struct{ err error }

func (u unread) Set([]byte, []byte) error         { return u.err }
func (u unread) Get([]byte) ([]byte, error)       { return nil, u.err }
func (u unread) SetUint64([]byte, uint64) error   { return u.err }
func (u unread) GetUint64([]byte) (uint64, error) { return 0, u.err }

// After a failed write, the next attempt must write the term.
func TestFailedWriteLeavesTermUnchanged(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		memory := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
		terms, err := NewTerms(memory)
		if err != nil {
			t.Fatal(err)
		}
		for _, full := range []bool{true, false} {
			memory.Change(func(d *raftsim.Disk) { d.Full = full })
			if err := terms.SetUint64(KeyCurrentTerm, 4); (err != nil) != full {
				t.Errorf("a full disk: %v: %v", full, err)
			}
		}
		if term, err := memory.GetUint64(KeyCurrentTerm); term != 4 || err != nil {
			t.Errorf("on disk: %d, %v", term, err)
		}
	})
}
