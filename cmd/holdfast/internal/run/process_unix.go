//go:build unix

package run

import (
	"os"
	"syscall"
)

// processID identifies a process even after the kernel has reused its PID.
type processID struct {
	pid   int
	start uint64 // in clock ticks since boot
}

// process is a snapshot of one process.
type process struct {
	processID
	name    string
	parent  int    // the PID of the parent
	group   int    // the ID of the process group
	session int    // the ID of the session
	running bool   // neither stopped nor a zombie
	ignored uint64 // bit n-1 is set if the process ignores signal n

	children []*process // set by childrenOf
}

func (p *process) ignores(s syscall.Signal) bool { return p.ignored&(1<<(s-1)) != 0 }

// offLimits reports whether this process lacks the permission to signal p.
func (p *process) offLimits() bool { return syscall.Kill(p.pid, 0) == syscall.EPERM }

// noGroup is a process group ID that matches no group.
const noGroup = -1

// signal sends s to the process, and reports whether the signal was sent. It sends nothing if the
// process has exited or currently belongs to the process group exceptGroup.
func (p *process) signal(s syscall.Signal, exceptGroup int) bool {
	// The process may have exited since the snapshot, and its PID may have been reused. So open a
	// handle first, and then check that the process with this PID still has the same start time. On
	// Linux 5.3 and later the handle is a pidfd, which keeps referring to the process that was
	// checked.
	handle, err := os.FindProcess(p.pid)
	if err != nil {
		return false
	}
	defer handle.Release()
	current, err := readProcess(p.pid)
	if err != nil || current.processID != p.processID || current.group == exceptGroup {
		return false
	}
	return handle.Signal(s) == nil
}

// childrenOf links the processes of a snapshot into trees, and returns the children of pid.
func childrenOf(pid int, snapshot []*process) []*process {
	byPID := make(map[int]*process, len(snapshot))
	for _, p := range snapshot {
		byPID[p.pid] = p
	}
	var children []*process
	for _, p := range snapshot {
		parent := byPID[p.parent]
		switch {
		case p.pid == pid:
		case p.parent == pid:
			children = append(children, p)
		// Compare the start times, because the parent's PID may have been reused. A process that
		// started after p cannot be the parent of p.
		case parent != nil && parent.start <= p.start:
			parent.children = append(parent.children, p)
		}
	}
	return children
}

// walk visits the processes and their descendants, parents first. If visit returns false, walk
// skips the descendants of that process.
func walk(processes []*process, visit func(*process) bool) {
	for _, p := range processes {
		if visit(p) {
			walk(p.children, visit)
		}
	}
}
