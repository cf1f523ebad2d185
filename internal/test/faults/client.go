package faults

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/lincheck"
)

// clientWork is the environment variable that turns the test binary into a client process. It holds a [work] as
// JSON.
const clientWork = "HOLDFAST_PROOF_CLIENT"

// work describes what a client process does.
type work struct {
	lincheck.Workload
	Servers  []string
	Register string
	Ways     []accessPath // of the owners that give up
	Direct   []string     // the servers, without links, for owners whose uid several calls use
	Jobs     bool         // there are jobs, which are done once
}

// now reads the monotonic clock that all processes of this machine share.
func now() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		panic(err)
	}
	return t.Nano()
}

// RunClient runs the client process, if this process is one, and exits. The process writes its history to
// stdout, and stops gracefully on SIGTERM.
func RunClient() {
	text, ok := os.LookupEnv(clientWork)
	if !ok {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var w work
	if err := json.Unmarshal([]byte(text), &w); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	record := lincheck.NewRecorder(now, os.Stdout)
	var others sync.WaitGroup
	others.Go(func() { w.giveUp(ctx, record) })
	for _, run := range []func(context.Context, *lincheck.Recorder) error{w.share, w.doJobs} {
		others.Go(func() {
			if err := run(ctx, record); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
		})
	}
	w.Run(ctx, record, lincheck.RemoteRegister(w.Register), func(owner int) holdfast.Service {
		// One server and no retries: a call in the history is one request. The owners
		// of a group use different servers.
		c, err := client.Options{Patience: -1}.New(w.Servers[(owner+owner/w.Groups)%len(w.Servers)])
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return c
	})
	others.Wait()
	os.Exit(0)
}

// clientProcess runs a part of the workload. After a kill, a new process continues that part.
type clientProcess struct {
	*Process
	work    work
	history chan []lincheck.Op // of the processes that have ended
	starts  int
}

func newClientProcess(dir string, n int, w work) *clientProcess {
	c := &clientProcess{work: w, history: make(chan []lincheck.Op, 1000)}
	c.Process = &Process{Name: fmt.Sprint("client-", n+1), Dir: dir, Killable: true, Command: c.command}
	return c
}

// command returns the command of the next process.
func (c *clientProcess) command() *exec.Cmd {
	c.work.Generation = c.starts
	c.starts++
	text, err := json.Marshal(c.work)
	if err != nil {
		panic(err) // it is made of plain values
	}
	command := exec.Command(os.Args[0])
	command.Env = append(plainEnvironment(), clientWork+"="+string(text))
	read, write, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	command.Stdout = write
	go func() {
		c.history <- lincheck.ReadStream(read)
		read.Close()
	}()
	c.opened = write
	return command
}

// collect returns the histories of all processes so far. They must have ended.
func (c *clientProcess) collect() []lincheck.Op {
	var all []lincheck.Op
	for range c.starts {
		all = append(all, <-c.history...)
	}
	for i := range all {
		// The clients for Go and Python may withdraw in the background what they have given up. That ends with their process.
		if op := &all[i]; op.Apart == 0 && c.EndedBetween(op.Call, op.Return+int64(withdrawTime)) {
			op.GaveUp = false
		}
	}
	return all
}
