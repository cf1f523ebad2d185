package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// scriptLimit is the time that a script may take. The longest takes about half a minute.
const scriptLimit = 5 * testTimeout

// limitScript kills a script's processes once it exceeds scriptLimit, so that it fails with a log
// that shows where it hung. A script that has already failed waits for its processes' output, so
// they are killed after 5 s.
//
// Processes are identified by their environment in /proc. Without /proc, a hung script runs until
// go test times out.
func limitScript(env *testscript.Env) {
	work := []byte("WORK=" + env.WorkDir + "\x00")
	limit := time.NewTimer(scriptLimit)
	env.Defer(func() { limit.Reset(5 * time.Second) }) // before testscript waits for the processes in the background

	t, over := env.T().(testing.TB), make(chan struct{})
	t.Cleanup(func() { close(over) })
	go func() {
		for {
			select {
			case <-over:
				return
			case <-limit.C:
				t.Log("killed what the script had started: it took too long, or it had failed and waited for their output")
				killWith(work)
				limit.Reset(time.Second) // for what the script starts after it
			}
		}
	}()
}

// killWith kills every process whose environment contains variable.
func killWith(variable []byte) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		environment, err := os.ReadFile(file) // fails for the processes of others
		if err != nil || !bytes.Contains(environment, variable) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file))); err == nil {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}
