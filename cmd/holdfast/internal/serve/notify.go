package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"
)

// notifySocket is the variable in which systemd, or a compatible supervisor, passes the path of its
// notification socket; see sd_notify(3).
const notifySocket = "NOTIFY_SOCKET"

// These are the states that can be passed to notify. The caller must append a human-readable text
// to notifyStatus.
const (
	notifyReady    = "READY=1"
	notifyStopping = "STOPPING=1"
	notifyStatus   = "STATUS="
	notifyAlive    = "WATCHDOG=1"
)

// notify sends state to the supervisor, if there is one. Failures are logged and otherwise ignored.
func notify(log *slog.Logger, state string) {
	if err := sendNotification(state); err != nil {
		log.Warn("cannot notify the supervisor", "state", state, "error", err)
	}
}

func sendNotification(state string) error {
	path := os.Getenv(notifySocket)
	if path == "" {
		return nil
	}
	conn, err := net.Dial("unixgram", path) // as in systemd, a leading @ selects the abstract namespace
	if err != nil {
		return err
	}
	_, err = conn.Write([]byte(state))
	return errors.Join(err, conn.Close())
}

// watchdogInterval returns how often this process must send a keep-alive to its supervisor, or 0 if
// no watchdog is enabled; see sd_watchdog_enabled(3). The interval is half the supervisor's
// timeout.
func watchdogInterval() time.Duration {
	micros, err := strconv.ParseInt(os.Getenv("WATCHDOG_USEC"), 10, 64)
	pid := os.Getenv("WATCHDOG_PID") // the PID that must send the keep-alives, or "" for any
	if err != nil || micros <= 0 || pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	return time.Duration(micros) * time.Microsecond / 2
}

// feedWatchdog sends keep-alives to the supervisor until ctx is done. Like /healthz, it ignores
// readiness, because restarting a server that is not ready would not help.
func feedWatchdog(ctx context.Context, log *slog.Logger) {
	interval := watchdogInterval()
	if interval == 0 {
		return
	}
	failed := false
	for range every(ctx, interval) {
		err := sendNotification(notifyAlive)
		if err != nil && !failed {
			log.Warn("cannot notify the supervisor", "state", notifyAlive, "error", err)
		}
		failed = err != nil
	}
}
