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
	Output  settings.NonEmpty `placeholder:"FILE" help:"Write the backup to this file instead of standard output. The file is replaced only after a complete backup, and only its owner can read it."`
	Reason  string            `placeholder:"TEXT" xor:"server" help:"Reason to record in the server's audit log, at most 1024 bytes."`
	DataDir settings.NonEmpty `placeholder:"DIR" xor:"server" help:"Back up the data directory of a stopped server instead of contacting a running server."`
}

func (Backup) Help() string {
	return `Writes a consistent snapshot of a server that uses the disk store. The server keeps
serving requests during the backup. The exit status is 1 if the backup is incomplete.
Use "holdfast restore" to create a data directory from the backup.

If a cluster has permanently lost its quorum, stop a surviving node and back it up
with --data-dir. If the node's disk is full or read-only, the data is first copied to
$TMPDIR.

Examples:

    holdfast backup --output locks.backup
    holdfast backup --data-dir holdfast-data --output locks.backup`
}

// Run writes the backup to the output file or to stdout.
func (c *Backup) Run() error {
	if c.Output != "" && c.Output != "-" {
		return replaceFile(string(c.Output), c.writeTo)
	}
	if output.StdoutIsTerminal() {
		return exit.UsageError("a backup is binary data; write it to a file with holdfast backup --output FILE")
	}
	return c.writeTo(os.Stdout)
}

// writeTo streams the backup to out and validates it along the way.
func (c *Backup) writeTo(out io.Writer) error {
	if c.DataDir != "" {
		return raftstore.BackupDir(string(c.DataDir), out)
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
		err := locks.Backup(ctx, io.MultiWriter(out, write), c.Reason)
		write.Close()
		if decodeErr := <-decoded; err == nil && decodeErr != nil {
			return fmt.Errorf("the backup is incomplete or damaged: %w", decodeErr)
		}
		return err
	})
}

// Restore implements "holdfast restore".
type Restore struct {
	File    string            `arg:"" help:"Backup file to restore, optionally gzip-compressed, or - for standard input."`
	DataDir settings.NonEmpty `required:"" placeholder:"DIR" help:"Data directory to create. It must be empty or not exist."`
}

func (Restore) Help() string {
	return `Creates the data directory for a single server. Every lock in the backup is held again,
as after a restart. Changes made after the backup are lost. New fencing tokens are higher
than those of the original service, so protected resources still reject stale owners.

Before you start the restored server, leave the original service stopped for the longest
TTL that your programs use, so that locks granted after the backup have expired. For a
job, that TTL is --exp, not --done. Also stop the programs that hold Redis locks without
a TTL.

A job that succeeded after the backup is no longer marked as done, so it can run again.
Check which jobs are affected before you resume their schedulers.

Take a new backup immediately after the restore. If you later restore a backup from
before this restore, the server can issue the same fencing tokens again.

The file must contain exactly one complete backup, and the directory must be empty except
for "lost+found". If a restore is interrupted, the server refuses to start with that
directory.

Examples:

    holdfast restore locks.backup --data-dir new-data
    holdfast serve --data-dir new-data`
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
	err = raftstore.Restore(context.Background(), in, raftstore.Options{Dir: string(c.DataDir), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "holdfast: before you start the restored server, leave the original service stopped for the longest TTL "+
		"that your programs use (for a job, that is --exp, not --done), and stop the programs that hold Redis locks without a TTL")
	fmt.Fprintln(os.Stderr, "holdfast: jobs that succeeded after the backup can run again; check them before you resume their schedulers")
	return nil
}
