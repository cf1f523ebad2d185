package redisapi

import "testing"

// The release script returns the same replies whether the server takes the fast path or evaluates
// the script.
func TestReleaseScriptsAnswerAsWritten(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	const release = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`
	for _, script := range []string{release, "local evaluated = 1 " + release} {
		c.send([]string{"SET", "a", "me", "NX", "PX", "30000"})
		c.receive()
		for _, step := range []struct {
			words []string
			want  string
		}{
			{[]string{"a", "|", "you"}, "0"},
			{[]string{"a", "|", "me"}, "1"},
			{[]string{"a", "|", "me"}, "0"},
		} {
			if got := c.eval(script, step.words...); got != step.want {
				t.Errorf("%s with %q: got %s, want %s", script, step.words, got, step.want)
			}
		}
		if got, want := c.eval(script, "a", "|"), "0"; got != want {
			t.Errorf("without an argument: got %s, want %s", got, want)
		}
	}
}
