package disk

import (
	"os"
	"testing"
)

func TestProbeFailsIfTheFileIsReadOnly(t *testing.T) {
	lock, err := lockDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if err := probe(lock); err != nil {
		t.Errorf("a writable file: got %v, want nil", err)
	}
	readOnly, err := os.Open(lock.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	if probe(readOnly) == nil {
		t.Error("a read-only file: got nil, want an error")
	}
}

func TestProbeAcceptsAFullDisk(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("this system has no /dev/full:", err)
	}
	defer full.Close()
	if err := probe(full); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}
