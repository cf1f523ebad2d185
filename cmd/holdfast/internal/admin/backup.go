// Package admin implements the operator commands: backup, restore, cert, token and health.
package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"holdfast/client"
	"holdfast/cmd/holdfast/internal/connect"
	"holdfast/cmd/holdfast/internal/exit"
	"holdfast/cmd/holdfast/internal/output"
	"holdfast/cmd/holdfast/internal/settings"
	"holdfast/internal/stores/raftstore"

	locktable "holdfast/internal/locks/table"
)

// Backup implements "holdfast backup".
type Backup struct {
	connect.Flags
	Reason  string            `placeholder:"TEXT" xor:"server" help:"Reason, for the audit log of the server."`
	DataDir settings.NonEmpty `placeholder:"DIR" xor:"server" help:"Back up the data directory of a stopped server instead of a running one."`
}

func (Backup) Help() string {
	return `Writes a consistent copy of the whole state of a server with the durable store to
standard output. The server keeps serving:

    holdfast backup > locks.backup

If the backup is incomplete, the exit status is 1. holdfast restore makes a new
data directory from it. Use --data-dir for the last remaining node when a
majority of its cluster is lost for good.`
}

// Run streams the backup to stdout and validates it along the way.
func (c *Backup) Run() error {
	if output.StdoutIsTerminal() {
		return exit.UsageError("a backup is binary: redirect it with holdfast backup > FILE")
	}
	if c.DataDir != "" {
		return raftstore.BackupDir(string(c.DataDir), os.Stdout)
	}
	return c.Call(func(ctx context.Context, locks *client.Client) error {
		// Decode a copy of the stream to detect a truncated or corrupt backup.
		read, write := io.Pipe()
		decoded := make(chan error, 1)
		go func() {
			_, err := locktable.ReadSnapshot(read)
			read.CloseWithError(err)
			decoded <- err
		}()
		err := locks.Backup(ctx, io.MultiWriter(os.Stdout, write), c.Reason)
		write.Close()
		if decodeErr := <-decoded; err == nil && decodeErr != nil {
			return fmt.Errorf("the backup is incomplete or damaged: %w", decodeErr)
		}
		return err
	})
}

// Restore implements "holdfast restore".
type Restore struct {
	File    string            `arg:"" help:"Backup to restore; - for standard input."`
	DataDir settings.NonEmpty `required:"" placeholder:"DIR" help:"Data directory to create."`
}

func (Restore) Help() string {
	return `Creates the data directory of a single node from a backup:

    holdfast restore locks.backup --data-dir new-data
    holdfast serve --data-dir new-data

The locks of the backup are held again, each with its full time to live. Changes
since the backup are lost. New versions are higher than all earlier ones, so
resources still refuse outdated owners. The backup may be compressed with gzip.`
}

func (c *Restore) Run() error {
	file := os.Stdin
	if c.File != "-" {
		var err error
		if file, err = os.Open(c.File); err != nil {
			return errors.New(strings.TrimPrefix(err.Error(), "open "))
		}
		defer file.Close()
	}
	in, err := decompress(file)
	if err != nil {
		return err
	}
	return raftstore.Restore(context.Background(), in, raftstore.Options{Dir: string(c.DataDir), Logger: slog.New(slog.DiscardHandler)})
}
