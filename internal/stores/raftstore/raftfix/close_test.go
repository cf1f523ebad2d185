package raftfix

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
	"holdfast/internal/test/raftsim"
)

// slowLog is a log that takes a second to return its first index.
type slowLog struct {
	raft.LogStore
	read bool
}

func (l *slowLog) FirstIndex() (uint64, error) {
	time.Sleep(time.Second)
	l.read = true
	return l.LogStore.FirstIndex()
}

// The log is closed after the transport. After that, nothing may read it.
func TestClosedTransportDoesNotReadTheLog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		disk := raftsim.NewDisk(rand.New(rand.NewPCG(1, 1)))
		terms, err := NewTerms(disk)
		if err != nil {
			t.Fatal(err)
		}
		log := &slowLog{LogStore: disk}
		network := raftsim.NewTransport(raftsim.NewNetwork(1, 1), 0, "n0@")
		m := NewTransport(network, Options{Log: log, Terms: terms, Snapshots: disk, Admission: isAdmitted})
		go network.Receive(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 1}})
		synctest.Wait()
		m.Close()
		if !log.read {
			t.Error("the transport still reads the log after Close")
		}
	})
}
