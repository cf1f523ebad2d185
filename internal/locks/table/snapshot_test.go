package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"holdfast"
)

// busy returns a table with holds, waiters and a key with a limit.
func busy() *Table {
	t := New(41)
	asks := []holdfast.Ask{{Key: "pool", Mode: holdfast.Shared, Limit: 3}, {Key: "x"}}
	t.Apply(&Command{Op: Lock, UID: "ann", Keys: asks, Exp: 1500 * time.Millisecond, Note: "why, \"so\" ☂"})
	t.Apply(&Command{Op: Lock, UID: "bob", Keys: asks[:1], Exp: holdfast.MaxExp})
	t.Apply(&Command{Op: Lock, UID: "cid", Keys: asks, Exp: time.Second, Wait: true, Note: "later"})
	t.Apply(&Command{Op: Lock, UID: "dan", Keys: holdfast.Keys("x"), Exp: time.Second, Wait: true})
	t.Apply(&Command{Op: Cancel, Position: 2, AsOf: 100})
	return t
}

func written(tb testing.TB, t *Table) []byte {
	tb.Helper()
	var b bytes.Buffer
	n, err := t.Snapshot().WriteTo(&b)
	if err != nil || n != int64(b.Len()) {
		tb.Fatalf("wrote %d of %d bytes: %v", n, b.Len(), err)
	}
	return b.Bytes()
}

func TestReadSnapshotReturnsTheSameTable(t *testing.T) {
	before := busy()
	bytesBefore := written(t, before)
	after, err := ReadSnapshot(bytes.NewReader(bytesBefore))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(written(t, after), bytesBefore) {
		t.Fatal("the snapshot of the table that was read differs")
	}
	for _, table := range []*Table{before, after} {
		out := table.Apply(&Command{Op: Unlock, UID: "ann", Tokens: []holdfast.Token{{Key: "x", Version: 42}}})
		if len(out.Grants) != 1 || out.Grants[0].Position != 1 || out.Grants[0].Tokens[0].Version != 44 {
			t.Fatalf("%+v", out)
		}
		if out := table.Apply(&Command{Op: Lock, UID: "eve", Keys: holdfast.Keys("x"), Wait: true}); out.Position != 3 {
			t.Fatalf("%+v", out)
		}
	}
}

// A snapshot has the state of one moment, even if the table changes while it is written.
func TestSnapshotDoesNotChange(t *testing.T) {
	table := busy()
	want := written(t, table)
	snapshot := table.Snapshot()
	done := make(chan []byte)
	go func() {
		var b bytes.Buffer
		for range 50 {
			b.Reset()
			snapshot.WriteTo(&b)
		}
		done <- b.Bytes()
	}()
	for i := range 2000 {
		uid := fmt.Sprint("u", i%7)
		table.Apply(&Command{Op: Lock, UID: uid, Keys: holdfast.Keys(fmt.Sprint("k", i%50), "x"), Exp: time.Second, Wait: i%2 == 0})
		table.Apply(&Command{Op: Lock, UID: "cid", Keys: []holdfast.Ask{{Key: "pool", Mode: holdfast.Shared, Limit: 3}, {Key: "x"}}, Wait: true, Note: fmt.Sprint(i)})
		table.Apply(&Command{Op: Extend, UID: "ann", Exp: time.Duration(i) * time.Second})
	}
	if got := <-done; !bytes.Equal(got, want) {
		t.Fatal("the snapshot has changed")
	}
}

// New holds reuse the memory of ended holds, but not of holds in a snapshot, or that an upgrade has replaced.
func TestNewHoldsLeaveOthersAlone(t *testing.T) {
	table := New(0)
	lock := func(mode holdfast.Mode, uid, key string) []holdfast.Token {
		cmd := &Command{Op: Lock, UID: uid, Keys: []holdfast.Ask{{Key: key, Mode: mode}}, Exp: time.Second}
		return slices.Clone(table.Apply(cmd).Tokens)
	}
	unlock := func(uid string, tokens []holdfast.Token) { table.Apply(&Command{Op: Unlock, UID: uid, Tokens: tokens}) }
	others := func() {
		for i := range 9 {
			key := fmt.Sprint("other-", i)
			unlock("other", lock(holdfast.Exclusive, "other", key))
			lock(holdfast.Exclusive, "other", key)
		}
	}
	held := lock(holdfast.Exclusive, "a", "x")
	lock(holdfast.Shared, "a", "y")
	upgraded := lock(holdfast.Exclusive, "a", "y")
	want := written(t, table)
	snapshot := table.Snapshot()
	unlock("a", held)
	others()
	var got bytes.Buffer
	if _, err := snapshot.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("the snapshot has changed: %v", err)
	}
	lock(holdfast.Shared, "b", "z")
	upgraded = append(upgraded, lock(holdfast.Exclusive, "b", "z")...)
	others()
	table.Apply(&Command{Op: Revoke, UID: "a", Tokens: upgraded[:1], AsOf: table.Applied()})
	table.Apply(&Command{Op: Revoke, UID: "b", Tokens: upgraded[1:], AsOf: table.Applied()})
	for uid, key := range map[string]string{"a": "y", "b": "z"} {
		if holds := table.Key(key).Holds; len(holds) != 1 || holds[0].UID != uid || holds[0].Key != key || holds[0].Mode != holdfast.Shared {
			t.Errorf("%s holds %s as %+v", uid, key, holds)
		}
	}
}

// The reader notices each byte that is missing, changed or added.
func TestDamagedSnapshotIsRejected(t *testing.T) {
	good := written(t, busy())
	for i := range good {
		if _, err := ReadSnapshot(bytes.NewReader(good[:i])); !errors.Is(err, ErrDamaged) {
			t.Fatalf("cut at %d: %v", i, err)
		}
		bad := bytes.Clone(good)
		bad[i] ^= 0x10
		if _, err := ReadSnapshot(bytes.NewReader(bad)); !errors.Is(err, ErrDamaged) && !(i == len(magic)-1 && errors.Is(err, ErrNewer)) {
			t.Fatalf("changed at %d: %v", i, err)
		}
	}
	if _, err := ReadSnapshot(bytes.NewReader(append(bytes.Clone(good), 0))); !errors.Is(err, ErrDamaged) {
		t.Fatalf("added at the end: %v", err)
	}
	for _, end := range []int{20, len(good)} {
		failing := io.MultiReader(bytes.NewReader(good[:end]), iotest{os.ErrDeadlineExceeded})
		if _, err := ReadSnapshot(failing); errors.Is(err, ErrDamaged) || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("a reader that fails at %d: %v", end, err)
		}
	}
}

type iotest struct{ err error }

func (r iotest) Read([]byte) (int, error) { return 0, r.err }

func TestWriteToReturnsTheErrorOfTheWriter(t *testing.T) {
	if _, err := busy().Snapshot().WriteTo(full{}); !errors.Is(err, os.ErrClosed) {
		t.Fatal(err)
	}
}

type full struct{}

func (full) Write([]byte) (int, error) { return 0, os.ErrClosed }

// sealed returns a snapshot with these records and a correct checksum.
func sealed(records ...[]byte) []byte { return sealedAs(magic, records...) }

func sealedAs(magic string, records ...[]byte) []byte {
	b := []byte(magic)
	for _, record := range records {
		b = protowire.AppendBytes(b, record)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func encoded(fields func(*message)) []byte {
	var m message
	fields(&m)
	return m.b
}

// A table trusts its contents, so a snapshot that no table could have written is rejected even if
// its checksum is correct.
func TestInvalidSnapshotIsRejected(t *testing.T) {
	header := func(version, position, holds, requests uint64) []byte {
		var b []byte
		for i, n := range []uint64{version, position, holds, requests} {
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(i+1), protowire.VarintType), n)
		}
		return b
	}
	held := func(change func(*holdfast.Hold)) []byte {
		h := &hold{Hold: holdfast.Hold{Key: "x", UID: "a", Version: 5, Exp: time.Second}}
		change(&h.Hold)
		return encoded(h.fields)
	}
	asked := func(change func(*request)) []byte {
		r := &request{position: 3, uid: "b", asks: holdfast.Keys("x", "y"), exp: time.Second}
		change(r)
		return encoded(r.fields)
	}
	hold, other := held(func(*holdfast.Hold) {}), held(func(h *holdfast.Hold) { h.Key = "y" })
	waiter := asked(func(*request) {})
	if table, err := ReadSnapshot(bytes.NewReader(sealed(header(5, 3, 2, 1), hold, other, waiter))); err != nil || table.Holds() != 2 || table.Waiters() != 1 {
		t.Fatalf("a valid snapshot was refused: %v", err)
	}
	padded := func(length int) []byte { // a header with an unknown field
		b := protowire.AppendTag(header(5, 3, 0, 0), 99, protowire.BytesType)
		return protowire.AppendBytes(b, make([]byte, length-len(b)-protowire.SizeVarint(maxRecord)))
	}
	if _, err := ReadSnapshot(bytes.NewReader(sealed(padded(maxRecord)))); err != nil {
		t.Fatalf("a record of the maximum length was refused: %v", err)
	}
	within := func(record, field []byte) []byte { // the record with one more field: 9 of a hold, 3 of a request
		number := protowire.Number(9)
		if bytes.Equal(record, waiter) {
			number = 3
		}
		return protowire.AppendBytes(protowire.AppendTag(bytes.Clone(record), number, protowire.BytesType), field)
	}
	broken := []byte{0x80}
	for name, bad := range map[string][]byte{
		"a hold with a later version": sealed(header(4, 3, 1, 0), hold),
		"holds in the wrong order":    sealed(header(5, 3, 2, 0), other, hold),
		"a hold twice":                sealed(header(5, 3, 2, 0), hold, hold),
		"a hold without a key":        sealed(header(5, 3, 1, 0), held(func(h *holdfast.Hold) { h.Key = "" })),
		"a hold without an owner":     sealed(header(5, 3, 1, 0), held(func(h *holdfast.Hold) { h.UID = "" })),
		"a hold without an exp":       sealed(header(5, 3, 1, 0), held(func(h *holdfast.Hold) { h.Exp = 0 })),
		"a limit on exclusive":        sealed(header(5, 3, 1, 0), held(func(h *holdfast.Hold) { h.Limit = 1 })),
		"a note too long":             sealed(header(5, 3, 1, 0), held(func(h *holdfast.Hold) { h.Note = strings.Repeat("n", holdfast.MaxNote+1) })),
		"a prior hold's prior hold":   sealed(header(5, 3, 1, 0), within(hold, within(hold, hold))),
		"a broken hold":               sealed(header(5, 3, 1, 0), append(hold, broken...)),
		"a broken prior hold":         sealed(header(5, 3, 1, 0), within(hold, broken)),
		"a later position":            sealed(header(5, 2, 0, 1), waiter),
		"positions in wrong order":    sealed(header(5, 3, 0, 2), waiter, asked(func(r *request) { r.position, r.uid = 2, "c" })),
		"a position twice":            sealed(header(5, 3, 0, 2), waiter, asked(func(r *request) { r.uid = "c" })),
		"a request without keys":      sealed(header(5, 3, 0, 1), asked(func(r *request) { r.asks = nil })),
		"a request for a key twice":   sealed(header(5, 3, 0, 1), asked(func(r *request) { r.asks = holdfast.Keys("x", "x") })),
		"a request without an exp":    sealed(header(5, 3, 0, 1), asked(func(r *request) { r.exp = 0 })),
		"a broken request":            sealed(header(5, 3, 0, 1), append(waiter, broken...)),
		"a request with a broken ask": sealed(header(5, 3, 0, 1), within(waiter, append(encoded(func(m *message) { m.ask(&holdfast.Ask{Key: "z"}) }), broken...))),
		"a broken header":             sealed(broken),
		"fewer holds than it says":    sealed(header(5, 3, 2, 0), hold),
		"too many holds":              sealed(header(5, 3, math.MaxUint64, 0), hold),
		"too many requests":           sealed(header(5, 3, 0, math.MaxUint64), waiter),
		"a record too long":           sealed(padded(maxRecord + 1)),
		"a malformed length":          sealedAs(magic + strings.Repeat("\xff", binary.MaxVarintLen64)),
		"another version":             sealedAs("HOLDFST\x00", header(5, 3, 0, 0)),
	} {
		if _, err := ReadSnapshot(bytes.NewReader(bad)); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: got %v, want ErrDamaged", name, err)
		}
	}
}

// FuzzRead reads arbitrary records with a correct checksum. The reader either rejects them or
// returns a table whose snapshot round-trips unchanged.
func FuzzRead(f *testing.F) {
	good := written(f, busy())
	f.Add(good[len(magic) : len(good)-4])
	empty := written(f, New(0))
	f.Add(empty[len(magic) : len(empty)-4])
	f.Fuzz(func(t *testing.T, body []byte) {
		b := append([]byte(magic), body...)
		sum := crc32.Checksum(b, castagnoli)
		b = append(b, byte(sum), byte(sum>>8), byte(sum>>16), byte(sum>>24))
		table, err := ReadSnapshot(bytes.NewReader(b))
		if err != nil {
			if !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		once := written(t, table)
		again, err := ReadSnapshot(bytes.NewReader(once))
		if err != nil {
			t.Fatalf("the table's own snapshot was refused: %v", err)
		}
		if !bytes.Equal(written(t, again), once) {
			t.Fatal("the second snapshot differs from the first")
		}
	})
}
