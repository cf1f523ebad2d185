package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"

	"holdfast/internal/locks/table"
)

// EntryVersion is the format version of a log entry. The layout of an entry is:
//
//	1 byte     format version
//	8 bytes    random ID of the process that wrote the entry
//	uvarint    sequence number of the entry within that process
//	commands   each a uvarint length and a message; see table.AppendCommand
//	4 bytes    CRC-32C of all preceding bytes, little endian
//
// An entry that raises the table's feature level ([table.Level]) has the format version
// EntryVersion + level instead. A binary that does not support the level therefore rejects the log.
const EntryVersion = 1

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EntryWriter encodes one log entry. Create it with [NewEntry].
type EntryWriter struct{ entry, message []byte }

// These constants approximate the bytes that the encoding adds to the UIDs, keys and notes.
const (
	entryOverhead   = 64 // header, checksum, timestamp and a RaiseVersion command
	commandOverhead = 32
	keyOverhead     = 14
)

// EstimateSize returns roughly how many bytes cmd adds to an entry. If the estimate is too low, the
// entry's buffer grows as needed.
func EstimateSize(cmd *table.Command) int {
	size := commandOverhead + len(cmd.UID) + len(cmd.Note)
	for i := range cmd.Keys {
		size += keyOverhead + len(cmd.Keys[i].Key)
	}
	for i := range cmd.Tokens {
		size += keyOverhead + len(cmd.Tokens[i].Key)
	}
	for i := range cmd.Ended {
		size += keyOverhead + len(cmd.Ended[i].UID) + len(cmd.Ended[i].Key)
	}
	for i := range cmd.Changes {
		c := &cmd.Changes[i]
		size += commandOverhead + len(c.UID) + len(c.Token.Key) + len(c.Note) + len(c.NewNote)
	}
	for i := range cmd.Remaining {
		size += commandOverhead + len(cmd.Remaining[i].UID) + len(cmd.Remaining[i].Key)
	}
	return size
}

// NewEntry starts an entry with the given process ID and sequence number. The size argument is
// the expected total size of the commands in bytes; see [EstimateSize].
func NewEntry(process, number uint64, size int) *EntryWriter {
	entry := append(make([]byte, 0, entryOverhead+size), EntryVersion)
	entry = binary.LittleEndian.AppendUint64(entry, process)
	return &EntryWriter{entry: binary.AppendUvarint(entry, number)}
}

// Add appends cmd to the entry.
func (w *EntryWriter) Add(cmd *table.Command) {
	if cmd.Op == table.RaiseLevel {
		w.entry[0] = max(w.entry[0], EntryVersion+byte(cmd.Level))
	}
	w.message = table.AppendCommand(w.message[:0], cmd)
	w.entry = protowire.AppendBytes(w.entry, w.message)
}

// Finish appends the checksum and returns the encoded entry.
func (w *EntryWriter) Finish() []byte {
	return binary.LittleEndian.AppendUint32(w.entry, crc32.Checksum(w.entry, castagnoli))
}

// ReadEntry verifies an entry's version and checksum. It returns the ID of the process that wrote
// the entry, its sequence number, and its encoded commands.
func ReadEntry(entry []byte) (process, number uint64, commands []byte, err error) {
	if len(entry) > 0 && entry[0] > EntryVersion+byte(table.KnownLevel) {
		return 0, 0, nil, fmt.Errorf("it is of format %d; %w", entry[0], table.ErrNewer)
	}
	body := len(entry) - 4
	if body < 9 || crc32.Checksum(entry[:body], castagnoli) != binary.LittleEndian.Uint32(entry[body:]) {
		return 0, 0, nil, errors.New("its checksum does not match")
	}
	number, n := binary.Uvarint(entry[9:body])
	if n <= 0 {
		return 0, 0, nil, errors.New("it has no number")
	}
	return binary.LittleEndian.Uint64(entry[1:]), number, entry[9+n : body], nil
}

// DecodeCommands decodes the commands that [ReadEntry] returned.
func DecodeCommands(encoded []byte) ([]*table.Command, error) {
	var commands []*table.Command
	for len(encoded) > 0 {
		message, n := protowire.ConsumeBytes(encoded)
		if n < 0 {
			return nil, errors.New("it ends in the middle of a command")
		}
		encoded = encoded[n:]
		cmd, err := table.ReadCommand(message)
		if err != nil {
			return nil, err
		}
		commands = append(commands, cmd)
	}
	return commands, nil
}
