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
	running bool   // neither stopped nor a zombie
	ignored uint64 // bit n-1 is set if the process ignores signal n

	children []*process // set by childrenOf
}

func (p *process) ignores(s syscall.Signal) bool { return p.ignored&(1<<(s-1)) != 0 }

// noGroup is a process group ID that matches no group.
const noGroup = -1

// signal sends s to the process, unless it has exited or is now a member of exceptGroup. It
// reports whether the signal was sent.
func (p *process) signal(s syscall.Signal, exceptGroup int) bool {
	// On Linux 5.3 and later the handle is a pidfd, which always refers to the same process. The
	// start time is compared after the handle is opened, so a reused PID is never signaled.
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
		// A process that started after p cannot be its parent; it has only reused the parent's PID.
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
