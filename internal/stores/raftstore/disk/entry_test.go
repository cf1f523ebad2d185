package disk

import (
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/internal/locks/table"
)

func encode(process, number uint64, cmd table.Command) []byte {
	entry := NewEntry(process, number, 1)
	entry.Add(&cmd)
	return entry.Finish()
}

// The test changes each byte in turn.
func TestDamagedEntryIsRefused(t *testing.T) {
	entry := encode(1, 300, table.Command{Op: table.RaiseVersion, Floor: 9})
	if life, number, _, err := ReadEntry(entry); err != nil || life != 1 || number != 300 {
		t.Fatal(life, number, err)
	}
	for i := range entry {
		entry[i] ^= 0x40
		if _, _, _, err := ReadEntry(entry); err == nil {
			t.Errorf("the entry is valid although byte %d of %d was changed", i, len(entry))
		}
		entry[i] ^= 0x40
	}
	entry[0] = EntryVersion + byte(table.KnownLevel) + 1
	if _, _, _, err := ReadEntry(entry); err == nil || !strings.Contains(err.Error(), "a newer version of holdfast") {
		t.Errorf("a newer format: %v", err)
	}
}

// FuzzEntry checks that no entry from another node or from disk causes a panic.
func FuzzEntry(f *testing.F) {
	for _, op := range []table.Op{table.Lock, table.RaiseVersion} {
		f.Add(encode(1, 7, table.Command{Op: op, UID: "u", Keys: holdfast.Keys("k")}))
	}
	f.Fuzz(func(t *testing.T, entry []byte) {
		_, _, encoded, err := ReadEntry(entry)
		if err == nil {
			DecodeCommands(encoded)
		}
		DecodeCommands(entry)
	})
}

// An estimate that is too low makes the buffer grow, and one that is too high wastes memory in the
// log cache.
func TestEstimateSizeIsCloseToTheEncodedSize(t *testing.T) {
	for _, text := range []string{"billing-7", strings.Repeat("x", 200)} {
		token := holdfast.Token{Key: text, Version: 1 << 51}
		for name, cmd := range map[string]*table.Command{
			"lock":     {Op: table.Lock, UID: text, Keys: []holdfast.Ask{{Key: text}}, Exp: time.Minute, Note: text, Wait: true},
			"unlock":   {Op: table.Unlock, UID: text, Tokens: []holdfast.Token{token, token}},
			"expire":   {Op: table.Expire, Ended: []table.OwnedToken{{UID: text, Token: token}}, AsOf: 1 << 30},
			"transact": {Op: table.Transact, Changes: []table.Change{{UID: text, Token: token, Note: text, NewNote: text}}},
		} {
			encoded := len(table.AppendCommand(nil, cmd))
			if got := EstimateSize(cmd); got < encoded || got > 2*encoded {
				t.Errorf("%s with %d-byte strings: the estimate is %d bytes, want %d to %d", name, len(text), got, encoded, 2*encoded)
			}
		}
	}
}
