// Package raftsim simulates the disks and the network of a cluster in virtual time, for the tests
// of raftstore and its subpackages. A test chooses the faults, and their details are derived from a
// seed.
package raftsim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// Disk simulates a node's log store, stable store and snapshot store. A write takes a random time
// and returns once it is synced. A crash during a write either applies or discards all of it, as
// with the real log and files.
type Disk struct {
	mu      sync.Mutex
	rng     *rand.Rand
	synced  diskState
	pending map[*pending]struct{}

	MaxWrite       time.Duration // maximum duration of a write
	Full           bool
	ReadOnly       bool   // writes and probes fail with EROFS, until the next crash
	FullAfterIndex uint64 // log entries above this index fail with ENOSPC; zero means no limit
	FailDeletes    bool   // deleting log entries fails with ENOSPC

	LogDelay time.Duration // added to every log write and probe
	PowerCut *PowerCut     // nil if none is scheduled
	afterCut *Disk         // the state of the disk after a power cut, or nil

	LostEntries int // synced entries that a crash loses, to simulate a disk that ignores fsync
}

// diskState is the content of a disk. Stored entries, values and snapshots are immutable.
type diskState struct {
	first, last uint64 // range of log indexes; zero if the log is empty
	entries     map[uint64]*raft.Log
	values      map[string][]byte
	numbers     map[string]uint64
	snapshots   []snapshot // newest first
}

type snapshot struct {
	meta raft.SnapshotMeta
	data []byte
}

// pending is a write that has not been synced yet.
type pending struct{ change func(*diskState) }

// writeKind classifies writes, so that a fault can target one kind.
type writeKind int

const (
	writeLog writeKind = iota
	writeVote
	writeOther
)

// PowerCut kills the node's process in the middle of an upcoming write.
type PowerCut struct {
	After    int    // number of writes that complete before the power cut
	VoteOnly bool   // count only the writes of a vote
	Written  bool   // whether the interrupted write reaches the disk
	Off      func() // called to close the process's connections
}

const DefaultMaxWrite = time.Millisecond

func NewDisk(rng *rand.Rand) *Disk {
	return &Disk{
		rng:      rng,
		synced:   diskState{entries: map[uint64]*raft.Log{}, values: map[string][]byte{}, numbers: map[string]uint64{}},
		pending:  map[*pending]struct{}{},
		MaxWrite: DefaultMaxWrite,
	}
}

// AfterCrash returns the disk as the node's next process will find it. d must not be used
// afterwards.
func (d *Disk) AfterCrash() *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.afterCut != nil {
		return d.afterCut
	}
	return d.crashed()
}

func (d *Disk) crashed() *Disk {
	next := NewDisk(rand.New(rand.NewPCG(d.rng.Uint64(), d.rng.Uint64())))
	next.Full, next.FullAfterIndex, next.MaxWrite, next.LogDelay, next.LostEntries = d.Full, d.FullAfterIndex, d.MaxWrite, d.LogDelay, d.LostEntries
	d.Full, d.MaxWrite, d.LogDelay = false, DefaultMaxWrite, 0 // let the old process exit quickly
	next.synced = diskState{
		first: d.synced.first, last: d.synced.last, entries: maps.Clone(d.synced.entries),
		values: maps.Clone(d.synced.values), numbers: maps.Clone(d.synced.numbers), snapshots: slices.Clone(d.synced.snapshots),
	}
	for range d.LostEntries {
		if last := next.synced.last; last > next.synced.first {
			delete(next.synced.entries, last)
			next.synced.last--
		}
	}
	for w := range d.pending {
		if d.LostEntries == 0 && d.rng.IntN(2) == 0 {
			w.change(&next.synced)
		}
	}
	return next
}

// LostPower reports whether a power cut has occurred.
func (d *Disk) LostPower() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.afterCut != nil
}

// write applies the given change after a simulated delay, and returns once the change is synced.
func (d *Disk) write(kind writeKind, change func(*diskState)) error {
	d.mu.Lock()
	took := time.Duration(d.rng.Int64N(int64(d.MaxWrite)))
	if kind == writeLog {
		took += d.LogDelay
	}
	if d.ReadOnly {
		d.mu.Unlock()
		return syscall.EROFS
	}
	if d.Full {
		d.mu.Unlock()
		time.Sleep(took)
		return syscall.ENOSPC
	}
	w := &pending{change}
	d.pending[w] = struct{}{}
	d.mu.Unlock()
	time.Sleep(took)
	cut := d.cutsPower(kind)
	if cut != nil {
		// The power cut may lose this write. Close the connections first, so that no other node is
		// told that the write succeeded.
		cut.Off()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, w)
	if cut != nil && !cut.Written {
		d.afterCut = d.crashed()
	}
	change(&d.synced)
	if cut != nil && cut.Written {
		d.afterCut = d.crashed()
	}
	return nil
}

// Probe simulates a test write, which stores nothing and needs no free space.
func (d *Disk) Probe() error {
	d.mu.Lock()
	readOnly, delay := d.ReadOnly, d.LogDelay
	d.mu.Unlock()
	if readOnly {
		return syscall.EROFS
	}
	time.Sleep(delay)
	return nil
}

// cutsPower counts a write, and returns the scheduled power cut if this write triggers it.
func (d *Disk) cutsPower(kind writeKind) *PowerCut {
	d.mu.Lock()
	defer d.mu.Unlock()
	cut := d.PowerCut
	if cut == nil || cut.VoteOnly && kind != writeVote {
		return nil
	}
	cut.After--
	if cut.After >= 0 {
		return nil
	}
	d.PowerCut = nil
	return cut
}

// Change modifies the disk's settings by calling the given function under the disk's mutex. After a
// power cut, it also applies the function to the copy of the disk that the next process will use.
func (d *Disk) Change(change func(*Disk)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(d)
	if d.afterCut != nil {
		d.afterCut.Change(change)
	}
}

func (d *Disk) FirstIndex() (uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.synced.first, nil
}

func (d *Disk) LastIndex() (uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.synced.last, nil
}

func (d *Disk) GetLog(index uint64, entry *raft.Log) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	found, ok := d.synced.entries[index]
	if !ok {
		return raft.ErrLogNotFound
	}
	*entry = *found
	return nil
}

// IsMonotonic tells raft that the log does not allow gaps, like the real one.
func (d *Disk) IsMonotonic() bool { return true }

func (d *Disk) StoreLog(entry *raft.Log) error { return d.StoreLogs([]*raft.Log{entry}) }

func (d *Disk) StoreLogs(entries []*raft.Log) error {
	if last, _ := d.LastIndex(); last > 0 && entries[0].Index != last+1 {
		return fmt.Errorf("entry %d after %d", entries[0].Index, last)
	}
	d.mu.Lock()
	room := d.FullAfterIndex
	d.mu.Unlock()
	if room > 0 && entries[len(entries)-1].Index > room {
		return syscall.ENOSPC
	}
	copies := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		copied := *entry
		copies[i] = &copied
	}
	return d.write(writeLog, func(k *diskState) {
		for _, entry := range copies {
			if k.last == 0 {
				k.first = entry.Index
			}
			k.entries[entry.Index], k.last = entry, entry.Index
		}
	})
}

func (d *Disk) DeleteRange(from, to uint64) error {
	d.mu.Lock()
	keeps := d.FailDeletes
	d.mu.Unlock()
	if keeps {
		return syscall.ENOSPC
	}
	return d.write(writeLog, func(k *diskState) {
		// Clamp the range, because the log may have changed since raft chose it: a local snapshot
		// can compact the log while another snapshot arrives from the leader.
		first, last := max(from, k.first), min(to, k.last)
		for index := first; index <= last; index++ {
			delete(k.entries, index)
		}
		switch {
		case len(k.entries) == 0:
			k.first, k.last = 0, 0
		case first > last:
		case first == k.first:
			k.first = last + 1
		default:
			k.last = first - 1
		}
	})
}

// kindOf returns writeVote for the keys LastVoteTerm and LastVoteCand, and writeOther otherwise.
func kindOf(key []byte) writeKind {
	if bytes.HasPrefix(key, []byte("LastVote")) {
		return writeVote
	}
	return writeOther
}

// IsVote reports whether raft stores part of its vote under key.
func IsVote(key []byte) bool { return kindOf(key) == writeVote }

var errNotFound = errors.New("not found") // raft matches on this exact text

func (d *Disk) Set(key, value []byte) error {
	value = bytes.Clone(value)
	return d.write(kindOf(key), func(k *diskState) { k.values[string(key)] = value })
}

func (d *Disk) Get(key []byte) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	value, ok := d.synced.values[string(key)]
	if !ok {
		return nil, errNotFound
	}
	return value, nil
}

func (d *Disk) SetUint64(key []byte, value uint64) error {
	return d.write(kindOf(key), func(k *diskState) { k.numbers[string(key)] = value })
}

func (d *Disk) GetUint64(key []byte) (uint64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	value, ok := d.synced.numbers[string(key)]
	if !ok {
		return 0, errNotFound
	}
	return value, nil
}

func (d *Disk) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{disk: d, meta: raft.SnapshotMeta{
		Version: version, ID: fmt.Sprintf("%d-%d-%d", term, index, time.Now().UnixNano()), Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

func (d *Disk) List() ([]*raft.SnapshotMeta, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	var metas []*raft.SnapshotMeta
	for _, s := range d.synced.snapshots {
		metas = append(metas, &s.meta)
	}
	return metas, nil
}

func (d *Disk) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range d.synced.snapshots {
		if s.meta.ID == id {
			return &s.meta, io.NopCloser(bytes.NewReader(s.data)), nil
		}
	}
	return nil, nil, errNotFound
}

// sink receives a snapshot, which becomes visible once Close has synced it.
type sink struct {
	bytes.Buffer
	disk   *Disk
	meta   raft.SnapshotMeta
	closed bool
}

func (s *sink) ID() string    { return s.meta.ID }
func (s *sink) Cancel() error { s.closed = true; return nil }

func (s *sink) Close() error {
	if s.closed {
		return nil
	}
	s.closed = true
	s.meta.Size = int64(s.Len())
	taken := snapshot{s.meta, s.Bytes()}
	return s.disk.write(writeOther, func(k *diskState) {
		k.snapshots = append(k.snapshots, taken)
		slices.SortStableFunc(k.snapshots, func(a, b snapshot) int {
			if a.meta.Term != b.meta.Term {
				return int(b.meta.Term) - int(a.meta.Term)
			}
			return int(b.meta.Index) - int(a.meta.Index)
		})
		k.snapshots = slices.Clone(k.snapshots[:min(2, len(k.snapshots))])
	})
}
