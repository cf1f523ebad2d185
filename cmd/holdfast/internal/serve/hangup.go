package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"holdfast/internal/platform/reload"
)

var errTerminalClosed = errors.New("the terminal was closed (SIGHUP)")

// onHangup returns a context that ends with ctx, or when the terminal of the service is closed. Without a terminal, SIGHUP only has
// files read again, as logrotate and administrators expect: see watch. It never ends the process at once, not even while the service
// stops: a shell may forward the signal that the service has already received from the system.
func onHangup(ctx context.Context, log *slog.Logger) context.Context {
	if signal.Ignored(syscall.SIGHUP) { // nohup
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
				log.Info("SIGHUP: reading the auth file and the certificates again; other settings need a restart")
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

// watch records the current state of files, which SIGHUP has read again. It must be called before they are read.
func watch(log *slog.Logger, names ...string) *reload.Files {
	files := reload.Stat(names...)
	for _, name := range files.MountedAlone() {
		log.Info("this file is mounted alone, so the server will not notice if it is replaced on the host: mount its directory", "file", name)
	}
	files.Replaced = func(name string) {
		log.Error("this file was replaced on the host, and the service still sees the old one: mount its directory, and start the container again", "file", name)
	}
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(files.Again, syscall.SIGHUP)
	}
	return files
}
