package connect

import (
	"log"
	"log/slog"
	"os"
)

// configureLog makes the client's log, which goes to [slog.Default], look like the CLI's other
// messages. With debug set, it adds the client's failover decisions and the time of each line.
func configureLog(debug bool) {
	log.SetOutput(os.Stderr) // a dependency of the Raft log redirects package log when it is initialized
	log.SetPrefix("holdfast: ")
	if !debug {
		log.SetFlags(0)
		return
	}
	log.SetFlags(log.LstdFlags | log.Lmicroseconds)
	slog.SetLogLoggerLevel(slog.LevelDebug)
}
