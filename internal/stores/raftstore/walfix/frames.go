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

// A raft-wal segment consists of a 32-byte header followed by frames. Each frame has an 8-byte
// header with its type and payload length, and the payload is padded to a multiple of 8 bytes. A
// write is a sequence of frames that ends with a commit frame. Instead of a length, the commit
// frame holds the CRC-32C of everything since the previous commit.
const (
	fileHeader  = 32
	frameHeader = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writes describes a run of complete writes at the start of a segment.
type writes struct {
	end     int // offset of the end of the last write
	entries int // total number of entries
	index   int // offset of the index that seals the segment; zero if it is unsealed
}

// scan returns the complete writes at the start of the named segment, and the data that follows
// them.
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

// readCompleteWrites reads file up to its first incomplete write, using constant memory.
func readCompleteWrites(file io.Reader) (complete writes, err error) {
	r, sum, at := bufio.NewReaderSize(file, 64<<10), crc32.New(castagnoli), fileHeader
	_, err = io.CopyN(sum, r, fileHeader)
	for err == nil {
		var next writes
		next, err = readWrite(r, sum)
		if err != nil || next.end == 0 {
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

// readWrite parses the next write from r. A write is a sequence of frames that ends with a commit
// frame. The offsets in the result w are relative to the start of the write. If the write is
// invalid, w.end is zero. If it is cut off, err is io.EOF.
//
// The sum argument accumulates the write's checksum. The checksum of a segment's first write also
// covers the file header, so for that write the caller must add the header to the hash beforehand.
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

// readData reads the rest of the file, but omits the chunks of zeros at its end. Those chunks
// usually make up most of the file.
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

// hasCompleteWrite distinguishes corruption from a write that a crash interrupted. Its argument is
// segment data that starts with an incomplete write. The result is true if a complete write follows
// the incomplete write.
//
// A true result means that the data is corrupt. Each write starts only after the previous write is
// durable, so a crash can leave only the last write incomplete.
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
