package table

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"holdfast"
)

func everyCommand() []*Command {
	asks := []holdfast.Ask{{Key: "a/b", Mode: holdfast.Shared, Limit: 300}, {Key: "☂"}}
	tokens := []holdfast.Token{{Key: "a/b", Version: holdfast.VersionEnd - 1}, {Key: "☂", Version: 1}}
	return []*Command{
		{Op: Lock, UID: "u", Keys: asks, Exp: holdfast.MaxExp, Note: "why", Wait: true},
		{Op: Lock, UID: "u", Keys: asks, Limits: Limits{Holds: 1 << 20, HoldsOfUID: 300, WaitersOfUID: 2, WaitersOfKey: 1}},
		{Op: Lock, UID: "u", Keys: asks, Within: []string{"outer", "☂"}},
		{Op: Unlock, UID: "u", Tokens: tokens},
		{Op: Extend, UID: "u", Tokens: tokens, Exp: time.Millisecond},
		{Op: Extend, UID: "u", Exp: time.Millisecond},
		{Op: Extend, UID: "u", Exp: time.Millisecond, Tokens: []holdfast.Token{}},
		{Op: Cancel, Position: 1 << 40, AsOf: 9},
		{Op: Revoke, UID: "u", Tokens: tokens, AsOf: 3},
		{Op: Expire, Ended: []OwnedToken{{UID: "u", Token: tokens[0]}, {UID: "v", Token: tokens[1]}}, AsOf: 12345678},
		{Op: Expire, Ended: []OwnedToken{{UID: "u", Token: tokens[0]}}, AsOf: math.MaxUint64, Forced: true, Reason: "stuck"},
		{Op: Force, Key: "a/b", Reason: "stuck"},
		{Op: RaiseVersion, Floor: holdfast.VersionEnd - 1},
		{Op: RaiseLevel, Level: KnownLevel},
		{Op: Checkpoint, AsOf: 7, Remaining: []RemainingTTL{{OwnedToken{"u", tokens[0]}, time.Hour}, {OwnedToken{"v", tokens[1]}, time.Second}}},
		{Op: Shorten, UID: "u", Tokens: tokens, Exp: time.Millisecond},
		{Op: Transact, UID: "u", Limits: Limits{Holds: 3}, Changes: []Change{
			{Token: holdfast.Token{Key: "free"}, NewNote: "new", Exp: holdfast.MaxExp}, {Token: holdfast.Token{Key: "☂"}},
			{UID: "v", Token: tokens[0], Note: "read", Release: true}, {UID: "v", Token: tokens[1], Note: "read", NewNote: "new", Exp: time.Second},
		}},
	}
}

func TestReadCommandReturnsWhatAppendCommandWrote(t *testing.T) {
	for _, cmd := range everyCommand() {
		got, err := ReadCommand(AppendCommand(nil, cmd))
		if err != nil || !reflect.DeepEqual(got, cmd) {
			t.Errorf("%s: %v\nwrote %+v\nread  %+v", cmd.Op, err, cmd, got)
		}
	}
}

func TestReadCommandRejectsUnknownOp(t *testing.T) {
	for _, op := range []Op{0, Checkpoint + 1} {
		if _, err := ReadCommand(AppendCommand(nil, &Command{Op: op, UID: "u"})); err == nil {
			t.Errorf("op %d was read", op)
		}
	}
}

func TestUnknownLevelIsRejected(t *testing.T) {
	if _, err := ReadCommand(AppendCommand(nil, &Command{Op: RaiseLevel, Level: KnownLevel + 1})); !errors.Is(err, ErrNewer) {
		t.Errorf("command: %v", err)
	}
	table := New(0)
	table.Apply(&Command{Op: RaiseLevel, Level: KnownLevel + 1})
	if _, err := ReadSnapshot(bytes.NewReader(written(t, table))); !errors.Is(err, ErrNewer) {
		t.Errorf("snapshot: %v", err)
	}
}

// Builds before 1.0 that lack levels accept only these magic bytes. They must read snapshots at level 0
// and reject all others.
func TestSnapshotNamesItsLevel(t *testing.T) {
	table := New(0)
	for level, first := range []string{"HOLDFST\x01", "HOLDFST\x02"} {
		table.Apply(&Command{Op: RaiseLevel, Level: Level(level)})
		if b := written(t, table); !bytes.HasPrefix(b, []byte(first)) {
			t.Errorf("the snapshot of level %d begins with %q", level, b[:len(first)])
		}
	}
}

// An incomplete command is an error wherever it ends: a node that cannot read the same command as the others must stop.
func TestBrokenCommandIsAnError(t *testing.T) {
	broken := []byte{0x0a} // the tag of a string, without the string
	inside := func(fields ...protowire.Number) []byte {
		b := broken
		for _, field := range fields {
			b = protowire.AppendBytes(protowire.AppendTag(nil, field, protowire.BytesType), b)
		}
		return b
	}
	for name, b := range map[string][]byte{
		"in a tag":            {0x80},
		"in a number":         {0x08, 0x80},
		"in a string":         {0x12, 2, 'u'},
		"in a fixed number":   {0x0d, 1, 2, 3},
		"a group without end": {0x0b},
		"in an ask":           inside(3),
		"in a token":          inside(7),
		"in a hold":           inside(9),
		"in a hold's token":   inside(2, 9),
	} {
		whole := AppendCommand(nil, &Command{Op: RaiseVersion, Floor: 1})
		if cmd, err := ReadCommand(append(whole, b...)); err == nil {
			t.Errorf("%s: read as %+v", name, cmd)
		}
	}
}

// A later version may add fields, and readers skip unknown fields.
func TestUnknownFieldIsSkipped(t *testing.T) {
	cmd := &Command{Op: Unlock, UID: "u", Tokens: []holdfast.Token{{Key: "x", Version: 1}}}
	b := protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 7)
	b = protowire.AppendString(protowire.AppendTag(b, 100, protowire.BytesType), "new")
	b = append(b, AppendCommand(nil, cmd)...)
	b = protowire.AppendFixed32(protowire.AppendTag(b, 1, protowire.Fixed32Type), 9)
	b = protowire.AppendFixed64(protowire.AppendTag(b, 2, protowire.Fixed64Type), 9)
	if got, err := ReadCommand(b); err != nil || !reflect.DeepEqual(got, cmd) {
		t.Errorf("read %+v, %v", got, err)
	}
}

func TestFieldsAreReadInAnyOrder(t *testing.T) {
	for _, cmd := range everyCommand() {
		var reversed []byte
		for b := AppendCommand(nil, cmd); len(b) > 0; {
			number, _, n := protowire.ConsumeField(b)
			same := n // the fields of a list keep their order
			for len(b) > same {
				next, _, n := protowire.ConsumeField(b[same:])
				if next != number {
					break
				}
				same += n
			}
			reversed = slices.Concat(b[:same], reversed)
			b = b[same:]
		}
		if got, err := ReadCommand(reversed); err != nil || !reflect.DeepEqual(got, cmd) {
			t.Errorf("%s: %v\nwrote %+v\nread  %+v", cmd.Op, err, cmd, got)
		}
	}
}

func FuzzReadCommand(f *testing.F) {
	for _, cmd := range everyCommand() {
		f.Add(AppendCommand(nil, cmd))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		cmd, err := ReadCommand(b)
		if err != nil {
			return
		}
		once := AppendCommand(nil, cmd)
		again, err := ReadCommand(once)
		if err != nil || !reflect.DeepEqual(AppendCommand(nil, again), once) {
			t.Fatalf("%v\n%+v\n%+v", err, cmd, again)
		}
	})
}

// Some builds before 1.0 skip the field Forced, and apply an expiry. The table must be the same on both, in any state.
func TestForcedExpiryChangesTheTableLikeAnExpiry(t *testing.T) {
	shared := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared}}
	limited := []holdfast.Ask{{Key: "x", Mode: holdfast.Shared, Limit: 2}}
	before := []*Command{
		{Op: Lock, UID: "a", Keys: shared, Exp: time.Second},
		{Op: Lock, UID: "b", Keys: shared, Exp: time.Second},
		{Op: Lock, UID: "c", Keys: limited, Exp: time.Second, Wait: true},
		{Op: Lock, UID: "a", Keys: holdfast.Keys("x", "y"), Exp: time.Second, Wait: true},
		{Op: Lock, UID: "d", Keys: shared, Exp: time.Second, Wait: true},
	}
	state := func(forced bool) []byte {
		table := New(0)
		for _, cmd := range before {
			table.Apply(cmd)
		}
		for _, newest := range []uint64{1, 2, math.MaxUint64} {
			holds, _ := table.HoldsUpTo("x", newest, "", 100)
			table.Apply(&Command{Op: Expire, Ended: holds, AsOf: math.MaxUint64, Forced: forced, Reason: "stuck"})
		}
		var b bytes.Buffer
		table.Snapshot().WriteTo(&b)
		return b.Bytes()
	}
	if !bytes.Equal(state(true), state(false)) {
		t.Error("a node that does not know the field has another table")
	}
}
