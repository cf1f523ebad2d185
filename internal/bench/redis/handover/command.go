package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
)

// command runs a shell under a lock. The shell prints a line when it starts, and ends with its input.
type command struct {
	args    []string // the program that locks, and its arguments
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
	_ = c.running.Wait() // the status is that of read, which finds no line
	return nil
}
