package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// detachTime is how long strace may take to end a fault.
const detachTime = 3 * time.Second

// startTime limits how long a process may take until it is ready, or has ended.
const startTime = 2 * time.Minute

// Process is a process that can be stopped and started again. Its methods are called
// by one goroutine at a time.
type Process struct {
	Name    string
	Command func() *exec.Cmd            // the command, without stdout and stderr
	Ready   func(context.Context) error // returns nil when the process serves; nil: it is ready at once
	Dir     string                      // directory of its log

	Killable bool   // it may be killed: it loses nothing that it has answered
	Data     string // its data directory, whose disk may be faulty; "" if it has none
	NoFaults bool   // it is no target of faults
	Clock    string // file with the offset of its wall clock, or ""

	opened *os.File // a file that is closed in this process after the start

	mu      sync.Mutex
	mayExit bool // it may exit by itself, since its disk is faulty
	running *exec.Cmd
	exited  chan struct{}
	wanted  bool    // it should run
	exitErr error   // why it exited by itself
	ends    []int64 // when it ended, each time
}

// Start starts the process and waits until it is ready.
func (p *Process) Start(ctx context.Context) error {
	if err := p.launch(); err != nil {
		return err
	}
	return p.AwaitReady(ctx)
}

// launch starts the process without waiting.
func (p *Process) launch() error {
	log, err := os.OpenFile(p.Log(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer log.Close()
	command := p.Command()
	command.Stderr = log
	if command.Stdout == nil {
		command.Stdout = log
	}
	if command.SysProcAttr == nil {
		command.SysProcAttr = &syscall.SysProcAttr{}
	}
	command.SysProcAttr.Pdeathsig = syscall.SIGKILL
	// The kernel sends the death signal when the thread that started the process
	// ends, so this thread must stay.
	started := make(chan error)
	exited := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		err := command.Start()
		if p.opened != nil {
			p.opened.Close()
		}
		started <- err
		if err != nil {
			return
		}
		err = command.Wait()
		p.mu.Lock()
		p.ends = append(p.ends, now())
		if p.wanted && p.running == command && !p.mayExit {
			p.exitErr = fmt.Errorf("%s exited by itself: %v; see %s", p.Name, err, p.Log())
		}
		p.mu.Unlock()
		close(exited)
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("%s: %w", p.Name, err)
	}
	p.mu.Lock()
	p.running, p.exited, p.wanted = command, exited, true
	p.mu.Unlock()
	return nil
}

// Log is the name of the file to which the process writes.
func (p *Process) Log() string { return filepath.Join(p.Dir, p.Name+".log") }

// AwaitReady waits until the process serves.
func (p *Process) AwaitReady(ctx context.Context) error {
	if p.Ready == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	err := errors.New("no attempt was made")
	for ctx.Err() == nil {
		ask, cancel := context.WithTimeout(ctx, 5*time.Second)
		err = p.Ready(ask)
		cancel()
		if err == nil {
			return nil
		}
		if !p.Alive() {
			return fmt.Errorf("%s ended before it was ready; see %s", p.Name, p.Log())
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("%s did not become ready: %w; see %s", p.Name, err, p.Log())
}

// Alive reports whether the process runs.
func (p *Process) Alive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running == nil {
		return false
	}
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// EndedBetween reports whether the process ended between two moments.
func (p *Process) EndedBetween(from, to int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.ends, func(at int64) bool { return from <= at && at <= to })
}

// SetMayExit sets whether the process may exit by itself.
func (p *Process) SetMayExit(mayExit bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mayExit = mayExit
}

// Ended returns an error if the process exited by itself.
func (p *Process) UnexpectedExit() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.exitErr
}

// Kill kills the process with SIGKILL, and waits for its end.
func (p *Process) Kill() { p.end(syscall.SIGKILL) }

// Terminate stops the process with SIGTERM. After a timeout it is killed, and the error says so.
func (p *Process) Terminate() error {
	return p.end(syscall.SIGTERM)
}

func (p *Process) end(how syscall.Signal) error {
	p.mu.Lock()
	running, exited := p.running, p.exited
	p.wanted = false
	p.mu.Unlock()
	if running == nil {
		return nil
	}
	running.Process.Signal(how)
	running.Process.Signal(syscall.SIGCONT)
	select {
	case <-exited:
		return nil
	case <-time.After(startTime / 2):
		running.Process.Signal(syscall.SIGQUIT) // writes its goroutines to the log
		time.Sleep(time.Second)
		running.Process.Kill()
		<-exited
		return fmt.Errorf("%s did not end within %v; see %s", p.Name, startTime/2, p.Log())
	}
}

// Pause stops the process with SIGSTOP: its connections stay open, but it answers nothing.
func (p *Process) Pause() { p.signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (p *Process) Resume() { p.signal(syscall.SIGCONT) }

func (p *Process) signal(s syscall.Signal) {
	if p.Alive() {
		p.running.Process.Signal(s)
	}
}

// SetClock sets the offset of the wall clock of the process.
func (p *Process) SetClock(by time.Duration) error {
	return replace(p.Clock, strconv.Itoa(int(by.Seconds()))+"\n")
}

// Inject makes system calls of the process fail or take long, as the expressions of strace's -e inject= say,
// until stop is called.
func (p *Process) Inject(inject ...string) (stop func(), err error) {
	if !p.Alive() {
		return func() {}, nil
	}
	var calls []string
	args := []string{"-q", "-f", "-p", strconv.Itoa(p.running.Process.Pid), "-o", "/dev/null"}
	for _, expression := range inject {
		args = append(args, "-e", "inject="+expression)
		set, _, _ := strings.Cut(expression, ":")
		calls = append(calls, set)
	}
	args = append(args, "-e", "trace="+strings.Join(calls, ","))
	tracer := exec.Command("strace", args...)
	tracer.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	started := make(chan error)
	done := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		started <- tracer.Start()
		tracer.Wait()
		close(done)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("a disk fault needs strace: %w; install it with: apt-get install strace", err)
	}
	return func() {
		tracer.Process.Signal(os.Interrupt) // it detaches from the process
		select {
		case <-done:
		case <-time.After(detachTime): // sometimes it waits for a thread, and the process stands still in the meantime
			tracer.Process.Kill()
			<-done
		}
		syscall.Kill(-tracer.Process.Pid, syscall.SIGKILL) // a child on which strace tries out the kernel when it starts
	}, nil
}
