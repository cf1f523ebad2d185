// Command production measures the setup that docs/high-availability.md recommends, beside etcd.
// Every server has its own network namespace, and the clients run in another one as child processes
// of this command. script/bench-production.sh builds and runs it, and docs/benchmarks.md describes
// the method.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"
)

func main() {
	var commands struct {
		Measure measureCommand `cmd:"" help:"Run the benchmark, and print its tables."`
		Chart   chartCommand   `cmd:"" help:"Print saved results as an SVG chart."`
		Worker  workerCommand  `cmd:"" hidden:""`
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	parsed := kong.Parse(&commands, kong.BindTo(ctx, (*context.Context)(nil)))
	parsed.FatalIfErrorf(parsed.Run())
}
