package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"time"

	"holdfast/internal/bench"
)

// job is the input of a worker. Without a load, the worker runs [holdIdle] or [holdAndProbe] until
// its input is closed.
type job struct {
	Target  target
	Load    *bench.Load
	Clients int // the number of clients over which the load's callers are spread
	Holders int // the number of clients for holdIdle, or zero for holdAndProbe
	TTL     time.Duration
}

// worker is a child process on the client machine. It reads a job and writes its result as JSON.
type worker struct {
	command *exec.Cmd
	input   io.Closer
	output  *json.Decoder
}

func (c *cluster) startWorker(j job) (*worker, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	command := c.command(c.network.Host("client"), self, "worker")
	command.Stderr = os.Stderr
	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, err
	}
	return &worker{command, input, json.NewDecoder(output)}, json.NewEncoder(input).Encode(j)
}

// awaitReady waits until the clients of a job without a load have their locks.
func (w *worker) awaitReady() error { return w.output.Decode(new(string)) }

// finish waits for the worker to exit, and stores its result.
func (w *worker) finish(result any) error {
	return errors.Join(w.input.Close(), w.output.Decode(result), w.command.Wait())
}

// workerCommand is the child's side of a [worker].
type workerCommand struct{}

func (workerCommand) Run(ctx context.Context) error {
	var j job
	err := json.NewDecoder(os.Stdin).Decode(&j)
	if err != nil {
		return err
	}
	output := json.NewEncoder(os.Stdout)
	awaitParent := func() error {
		if err := output.Encode("ready"); err != nil {
			return err
		}
		_, err := io.Copy(io.Discard, os.Stdin)
		return err
	}
	var result any
	switch {
	case j.Load != nil:
		result, err = runLoad(ctx, j.Target, *j.Load, j.Clients)
	case j.Holders > 0:
		result, err = holdIdle(ctx, j.Target, j.Holders, j.TTL, awaitParent)
	default:
		result, err = holdAndProbe(ctx, j.Target, j.TTL, awaitParent)
	}
	if err != nil {
		return err
	}
	return output.Encode(result)
}
