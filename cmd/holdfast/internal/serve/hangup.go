package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"holdfast/internal/platform/reload"
)

var errTerminalClosed = errors.New("the terminal was closed (SIGHUP)")

// onHangup handles SIGHUP, and returns a context derived from ctx. If the server has a controlling
// terminal, SIGHUP means that the terminal was closed, so the signal cancels the context. Without a
// terminal, SIGHUP only reloads files (see watchFiles), as logrotate and administrators expect.
//
// When a terminal closes, the server may receive SIGHUP twice: from the kernel and from the shell.
// The second signal must not abort the shutdown, so SIGHUP never kills the process outright.
func onHangup(ctx context.Context, log *slog.Logger) context.Context {
	if signal.Ignored(syscall.SIGHUP) { // started by nohup
		return ctx
	}
	ctx, stop := context.WithCancelCause(ctx)
	terminal := hasTerminal()
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			if terminal {
				stop(errTerminalClosed)
			} else {
				log.Info("SIGHUP: reloading the auth file and certificates; other settings require a restart")
			}
		}
	}()
	return ctx
}

// hasTerminal reports whether this process has a controlling terminal, even if its output is redirected.
func hasTerminal() bool {
	terminal, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return false
	}
	terminal.Close()
	return true
}

// How long reloads may fail before that is a problem. An editor can leave the auth file incomplete
// for a moment, and a certificate does not match its key until both have been copied.
const (
	authFileGrace    = 5 * time.Second
	certificateGrace = 30 * time.Second
)

// watchedFiles is a group of files that the server reloads together.
type watchedFiles struct {
	*reload.Files
	grace time.Duration // how long reloads may fail before that is a problem
}

// watchFiles records the current state of the named files, adds them to c.watched, and arranges for
// SIGHUP to trigger their reload. It must be called before the files are first read.
func (c *Command) watchFiles(log *slog.Logger, grace time.Duration, names ...string) *reload.Files {
	files := reload.Stat(names...)
	c.watched = append(c.watched, watchedFiles{files, grace})
	for _, name := range files.MountedAlone() {
		log.Info("this file is a single-file mount, so the server will not notice if it is replaced on the host; mount its directory instead", "file", name)
	}
	files.Replaced = func(name string) {
		log.Error("this file was replaced on the host, but the server still sees the old version; mount its directory instead and restart the container", "file", name)
	}
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(files.Again, syscall.SIGHUP)
	}
	return files
}
