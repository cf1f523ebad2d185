package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
)

// command is a bench.Owner that runs a shell under a locking program. The shell prints a line once
// it has the lock, and exits when its input is closed.
type command struct {
	args    []string // the locking program and its arguments
	running *exec.Cmd
	input   io.Closer
}

func (c *command) Lock(ctx context.Context, _ string) error {
	args := append(c.args[1:len(c.args):len(c.args)], "sh", "-c", "echo; read line")
	c.running = exec.CommandContext(ctx, c.args[0], args...)
	c.running.Stderr = os.Stderr
	input, err := c.running.StdinPipe()
	if err != nil {
		return err
	}
	output, err := c.running.StdoutPipe()
	if err != nil {
		return err
	}
	if err := c.running.Start(); err != nil {
		return err
	}
	c.input = input
	_, err = bufio.NewReader(output).ReadByte()
	return err
}

func (c *command) Unlock(context.Context, string) error {
	c.input.Close()
	_ = c.running.Wait() // always fails, because read hits EOF
	return nil
}
