package redisapi

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"holdfast"
	"holdfast/internal/locks/storeapi"
)

// setMany sets the keys many/0 to many/N-1 to a value, and returns their names.
func setMany(c *testClient, n int, value string) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint("many/", i)
	}
	for batch := range slices.Chunk(keys, holdfast.MaxKeys) {
		command := []string{"MSET"}
		for _, key := range batch {
			command = append(command, key, value)
		}
		c.command("+OK", command...)
	}
	return keys
}

// The commit fails because another client takes the key "next" first. The second run of the script
// takes another branch, so nothing of the first run may have been applied.
func TestLargeScriptThatBacksOutReleasesNothing(t *testing.T) {
	for _, test := range []struct{ backOut, want string }{{"return 0", "0"}, {"return redis.error_reply('BUSY now')", "-BUSY now"}} {
		store := newMemory(t)
		other := dial(t, serve(t, store, Options{}))
		keys := setMany(other, 300, "me")
		c := dial(t, serve(t, interrupted{store, new(sync.Once), func() { other.expect("SET next you NX", "+OK") }}, Options{}))
		script := `if not redis.call("set", "next", "me", "NX", "PX", 60000) then ` + test.backOut + ` end
			for i = 1, #KEYS do redis.call("del", KEYS[i]) end return 1`
		c.command(test.want, append([]string{"EVAL", script, "300"}, keys...)...)
		c.command("300", append([]string{"EXISTS"}, keys...)...)
	}
}

func TestLargeScriptThatIsRetriedIncrementsOnce(t *testing.T) {
	store := newMemory(t)
	other := dial(t, serve(t, store, Options{}))
	keys := setMany(other, 300, "1")
	c := dial(t, serve(t, interrupted{store, new(sync.Once), func() { other.expect("INCR many/299", "2") }}, Options{}))
	c.command("1", append([]string{"EVAL", `for i = 1, #KEYS do redis.call("incr", KEYS[i]) end return 1`, "300"}, keys...)...)
	c.expect("MGET many/0 many/43 many/298 many/299", "[2 2 2 3]")
}

func TestLargeScriptNoticesAChangeOfTheKeyThatItReadFirst(t *testing.T) {
	store := newMemory(t)
	other := dial(t, serve(t, store, Options{}))
	c := dial(t, serve(t, interrupted{store, new(sync.Once), func() { other.expect("SET writer you NX", "+OK") }}, Options{}))
	c.command("0", "EVAL", `if redis.call("exists", "writer") == 1 then return 0 end `+readMany+`
		redis.call("set", "reader", "me", "NX", "PX", 60000) return 1`, "0")
	c.expect("EXISTS reader", "0")
}

func TestCommandThatIsTooLargeChangesNothing(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	keys := setMany(c, storeapi.MaxChanges+1, "me")

	c.send(append([]string{"DEL"}, keys...))
	if got, want := c.receive(), "-UNSUPPORTED a transaction with 10001 keys"; !strings.HasPrefix(got, want) {
		t.Errorf("DEL of too many keys returned %q, want %q", got, want)
	}
	got := c.eval(`redis.call("del", "many/0") for i = 1, 257 do redis.call("set", "new" .. i, "me") end`)
	if want := "-UNSUPPORTED a transaction that creates 257 keys"; !strings.HasPrefix(got, want) {
		t.Errorf("a script that creates too many keys returned %q, want %q", got, want)
	}
	c.expect("EXISTS new1 new257", "0")
	c.command("10000", append([]string{"DEL"}, keys[:storeapi.MaxChanges]...)...)
}
