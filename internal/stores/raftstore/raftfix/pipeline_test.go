package raftfix

import (
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"holdfast/internal/test/bubble"
)

// fullPipeline is full: AppendEntries blocks until it is closed.
type fullPipeline struct {
	raft.AppendPipeline
	once   sync.Once
	closed chan struct{}
}

func (c *fullPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-c.closed
	return nil, raft.ErrPipelineShutdown
}

func (c *fullPipeline) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

func TestFullPipelineIsClosed(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := Pipeline{&fullPipeline{closed: make(chan struct{})}}
		began := time.Now()
		if _, err := p.AppendEntries(nil, nil); err != raft.ErrPipelineShutdown {
			t.Fatal(err)
		}
		if took := time.Since(began); took != MessageTimeout {
			t.Errorf("the pipeline was closed after %v", took)
		}
	})
}
