package serve

import (
	"math"
	"testing"
	"time"

	"holdfast/cmd/holdfast/internal/settings"
)

func TestConnectionLimitLeavesFilesForTheStore(t *testing.T) {
	for files, want := range map[uint64]int{
		40: 20, 256: 128, 512: 256, 513: 257, 1024: 768, 1 << 20: 1<<20 - 256,
		math.MaxInt32: math.MaxInt32 - 256, math.MaxInt32 + 1: 0, math.MaxUint64: 0,
	} {
		if got := defaultMaxConnections(files); got != want {
			t.Errorf("with %d open files: got the limit %d, want %d", files, got, want)
		}
	}
}

func TestDefaultConnectionLimitDependsOnOpenFiles(t *testing.T) {
	for given, want := range map[settings.Count]int{0: defaultMaxConnections(openFileLimit()), 7: 7} {
		limits, err := (&limitSettings{MaxConnections: given, HeaderTimeout: time.Second, RequestTimeout: time.Second}).apiLimits()
		if err != nil || limits.Server.Connections != want {
			t.Errorf("with --max-connections %d: got %d, %v, want %d", given, limits.Server.Connections, err, want)
		}
	}
}
