//go:build unix

package run

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"holdfast"
)

// The limit is exactly that of the system: a command still starts with the longest accepted keys.
func TestKeysThatAreTooLongForAVariableAreRefused(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux limits each variable")
	}
	room := 32*os.Getpagesize() - len("HOLDFAST_KEYS=")
	var keys []string
	for i := 0; room > 0; i++ {
		length := min(room, holdfast.MaxKey+1)
		if room-length < 10 { // the last key needs room for its number
			length = min(room, holdfast.MaxKey-10)
		}
		keys = append(keys, fmt.Sprintf("%0*d", length-1, i))
		room -= length
	}
	starts := func() error {
		command := exec.Command("true")
		command.Env = append(os.Environ(), "HOLDFAST_KEYS="+strings.Join(keys, "\n"))
		return command.Run()
	}
	asks := holdfast.Keys(keys...)
	if err := checkKeysLength(append(asks, asks[0])); err != nil || starts() != nil {
		t.Errorf("at the limit: got %v; the command starts: %v", err, starts())
	}
	keys[0] += "x"
	if err := checkKeysLength(holdfast.Keys(keys...)); err == nil || starts() == nil {
		t.Errorf("beyond the limit: got %v; the command starts: %v", err, starts())
	}
}
