package main

import (
	"bytes"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestMessageIsInTheFileBeforeItsAnswer(t *testing.T) {
	name := filepath.Join(t.TempDir(), "messages")
	if err := os.WriteFile(name, bytes.Repeat([]byte{1}, 2*requestSize), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	near, far := net.Pipe()
	defer near.Close()
	go respond(far, file)
	if err := (caller{near}).Lock(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(name)
	if want := append(make([]byte, requestSize), bytes.Repeat([]byte{1}, requestSize)...); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has %v, %v", got, err)
	}
}
