package table

import (
	"bytes"
	"testing"
	"time"

	"holdfast"
)

// A node of version 1.0 must not join the restored cluster, because its renewals would not
// remove the checkpoint.
func TestBackupIsReadableAtLevel3AndRestoresLevel4(t *testing.T) {
	locks := New(0)
	locks.Apply(&Command{Op: RaiseLevel, Level: Level4})
	granted := locks.Apply(&Command{Op: Lock, UID: "a", Keys: holdfast.Keys("x"), Exp: time.Hour})
	owned := OwnedToken{UID: "a", Token: granted.Tokens[0]}
	for range 2 { // the first checkpoint records the full TTL
		locks.Apply(&Command{Op: Checkpoint, AsOf: locks.Applied(), Remaining: []RemainingTTL{{OwnedToken: owned, Exp: time.Minute}}})
	}
	var backup bytes.Buffer
	if _, err := locks.Snapshot().ForBackup().WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	if got, want := backup.Bytes()[:len(magic)], magicOf(Level3); !bytes.Equal(got, want) {
		t.Errorf("the backup starts with %q, want %q", got, want)
	}
	restored, err := ReadSnapshot(&backup)
	if err != nil {
		t.Fatal(err)
	}
	if _, remaining := restored.TTLs(owned); restored.level != Level4 || remaining != time.Minute {
		t.Errorf("restored level %d and a remaining time of %v, want level 4 and 1m", restored.level, remaining)
	}
}
