package walfix

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"
)

// A complete write is found at every offset at which a frame may begin.
func TestWholeWriteIsFoundBehindDamage(t *testing.T) {
	complete := make([]byte, 32)
	binary.LittleEndian.PutUint32(complete, frameEntry)
	binary.LittleEndian.PutUint32(complete[4:], 13) // of 16, with its padding
	copy(complete[frameHeader:], "thirteen byte")
	binary.LittleEndian.PutUint32(complete[24:], frameCommit)
	binary.LittleEndian.PutUint32(complete[28:], crc32.Checksum(complete[:24], castagnoli))
	for at := frameHeader; at <= 5*frameHeader; at += frameHeader {
		rest := append(bytes.Repeat([]byte{0xff}, at), complete...)
		if !hasCompleteWrite(rest) {
			t.Errorf("at %d: not found", at)
		}
		for i := at; i < len(rest); i++ {
			if rest[i] ^= 1; hasCompleteWrite(rest) {
				t.Errorf("at %d: with byte %d changed it is found", at, i-at)
			}
			rest[i] ^= 1
		}
	}
}

// readData reads holes of any size in the data, but not the zeros after it.
func TestDataIsReadWithItsHoles(t *testing.T) {
	file := make([]byte, 5<<20)
	copy(file, "one")
	copy(file[3<<20+5:], "two")
	written, err := readData(bytes.NewReader(file))
	if want := file[:3<<20+8]; err != nil || !bytes.Equal(bytes.TrimRight(written, "\x00"), want) {
		t.Errorf("%d bytes of %d, %v", len(written), len(want), err)
	}
}
