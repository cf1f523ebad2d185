package httpbody

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestResultDoesNotDependOnContentLength(t *testing.T) {
	readers := map[string]func(io.Reader) io.Reader{
		"separate EOF":       func(r io.Reader) io.Reader { return r },
		"EOF with the data":  iotest.DataErrReader,
		"one byte at a time": iotest.OneByteReader,
	}
	sizes := []int64{0, 1, 99, 100, 101, 102, maxPreallocated, maxPreallocated + 1, 2000}
	text := strings.Repeat("0123456789", 200)
	for name, wrap := range readers {
		for _, limit := range []int64{100, 1000} {
			for _, size := range sizes {
				want := text[:min(size, limit+1)]
				for _, announced := range append([]int64{-1}, sizes...) {
					got, err := Read(wrap(strings.NewReader(text[:size])), announced, limit)
					if string(got) != want || err != nil {
						t.Errorf("%s, %d bytes announced as %d, limit %d: got %d bytes and error %v, want the first %d bytes",
							name, size, announced, limit, len(got), err, len(want))
					}
				}
			}
		}
	}
}

func TestErrorIsReturnedWithThePartialBody(t *testing.T) {
	for _, announced := range []int64{-1, 0, 4, 10, 2000} {
		body := io.MultiReader(strings.NewReader("part"), iotest.ErrReader(io.ErrUnexpectedEOF))
		got, err := Read(body, announced, 1<<20)
		if string(got) != "part" || err != io.ErrUnexpectedEOF {
			t.Errorf("%d bytes announced: got %q and %v, want \"part\" and %v", announced, got, err, io.ErrUnexpectedEOF)
		}
	}
}

func TestLargeContentLengthIsNotPreallocated(t *testing.T) {
	const announced = 1 << 20
	got, _ := Read(strings.NewReader("short"), announced, announced)
	if cap(got) > 2*maxPreallocated {
		t.Errorf("the buffer has %d bytes, want at most %d", cap(got), 2*maxPreallocated)
	}
}
