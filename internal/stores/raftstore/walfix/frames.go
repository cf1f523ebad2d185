package walfix

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"os"
)

// A file of the log, as raft-wal writes it, has a header of 32 bytes and then frames. Each
// frame has a header of 8 bytes: its kind, and the length of what follows, padded to 8 bytes.
// A write is some frames and a commit frame, which has the CRC-32C of all frames since the
// last commit instead of a length.
const (
	fileHeader  = 32
	frameHeader = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writes describes the complete writes at the beginning of a file.
type writes struct {
	end     int // the offset of the end of the last write
	entries int // the number of entries in all writes
	index   int // the offset of the index in the last write, which marks the file as full; zero if there is none
}

// scan returns the complete writes at the beginning of a file, and the data after them.
func scan(name string) (complete writes, rest []byte, err error) {
	file, err := os.Open(name)
	if err != nil {
		return complete, nil, err
	}
	defer file.Close()
	if complete, err = readCompleteWrites(file); err != nil {
		return complete, nil, err
	}
	rest, err = readData(io.NewSectionReader(file, int64(complete.end), math.MaxInt64-int64(complete.end)))
	return complete, rest, err
}

// wholeWrites reads up to the first incomplete write. It keeps little of the file in memory.
func readCompleteWrites(file io.Reader) (complete writes, err error) {
	r, sum, at := bufio.NewReaderSize(file, 64<<10), crc32.New(castagnoli), fileHeader
	_, err = io.CopyN(sum, r, fileHeader)
	for err == nil {
		var next writes
		if next, err = readWrite(r, sum); err != nil || next.end == 0 {
			break
		}
		if next.index > 0 {
			next.index += at
		}
		at += next.end
		complete = writes{end: at, entries: complete.entries + next.entries, index: next.index}
		sum.Reset()
	}
	if err == io.EOF {
		err = nil
	}
	return complete, err
}

// readWrite reads the next write. Offsets are relative to its beginning. It returns no end if the write is not complete, and
// io.EOF if its end is missing. sum has the data before its first frame that belongs to the write.
func readWrite(r *bufio.Reader, sum hash.Hash32) (w writes, err error) {
	for at := 0; ; {
		header, err := r.Peek(frameHeader)
		if err != nil {
			return writes{}, err
		}
		word := binary.LittleEndian.Uint32(header[4:])
		switch binary.LittleEndian.Uint32(header) {
		case frameCommit:
			if sum.Sum32() != word {
				return writes{}, nil
			}
			w.end = at + frameHeader
			_, err = r.Discard(frameHeader)
			return w, err
		case frameEntry:
			w.entries++
		case frameIndex:
			w.index = at + frameHeader
		default:
			return writes{}, nil
		}
		length := frameHeader + (int(word)+7)/8*8
		if _, err := io.CopyN(sum, r, int64(length)); err != nil {
			return writes{}, err
		}
		at += length
	}
}

// readData reads the rest of a file without the zeros at its end, which are usually most of it.
func readData(file io.Reader) (data []byte, err error) {
	const chunkSize = 1 << 20
	chunk, zeros := make([]byte, chunkSize), make([]byte, chunkSize)
	for gap := 0; ; {
		n, err := io.ReadFull(file, chunk)
		if bytes.Equal(chunk[:n], zeros[:n]) {
			gap += n
		} else {
			data = append(append(data, make([]byte, gap)...), chunk[:n]...)
			gap = 0
		}
		switch err {
		case nil:
		case io.EOF, io.ErrUnexpectedEOF:
			return data, nil
		default:
			return nil, err
		}
	}
}

// hasWholeWrite reports whether a complete write follows the first incomplete one in the data. Each write begins when the
// previous one is on disk. So the incomplete write was damaged later, and not torn by a crash.
func hasCompleteWrite(rest []byte) bool {
	r := bufio.NewReader(nil)
	for at := frameHeader; at+frameHeader <= len(rest); at += frameHeader {
		if kind := rest[at]; kind != frameEntry && kind != frameIndex {
			continue
		}
		r.Reset(bytes.NewReader(rest[at:]))
		if w, err := readWrite(r, crc32.New(castagnoli)); err == nil && w.end > 0 {
			return true
		}
	}
	return false
}
