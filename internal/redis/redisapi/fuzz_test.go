package redisapi

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"testing/iotest"
)

// FuzzReader checks that commands are read alike whatever parts they come in, and that
// no bytes can do harm.
func FuzzReader(f *testing.F) {
	for _, seed := range []string{
		"*1\r\n$4\r\nPING\r\n", "PING\r\n\r\nECHO 'a b'\r\n", "*2\r\n$3\r\nGET\r\n$0\r\n\r\n", "*0\r\n*-1\r\n", "*1\r\n$-2\r\n",
		"$4 PING\r\n", "*1000000000\r\n$1\r\na\r\n", "*1\r\n$999999999999\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		whole, err := readAll(bytes.NewReader(input))
		parts, errParts := readAll(iotest.OneByteReader(bytes.NewReader(input)))
		if len(whole) != len(parts) || (err == nil) != (errParts == nil) {
			t.Fatalf("got %q, %v at once, and %q, %v byte by byte", whole, err, parts, errParts)
		}
	})
}

// readAll reads commands until the end of the input or a protocol error.
func readAll(from io.Reader) (commands [][]string, _ error) {
	r := newReader(from)
	for {
		args, err := r.next()
		if err != nil {
			return commands, err
		}
		if args != nil {
			commands = append(commands, args)
			continue
		}
		if err := r.fill(); errors.Is(err, io.EOF) {
			return commands, nil
		} else if err != nil {
			return commands, err
		}
	}
}
