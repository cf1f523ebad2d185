package redisapi

import (
	"math/rand/v2"
	"testing"
)

// Random arguments find out what each command can do. One whose effect is reads must change nothing, since it waits for no
// other command, and since read-only scripts may use it.
func TestCommandsHaveTheEffectThatTheyName(t *testing.T) {
	store := newMemory(t)
	c := dial(t, serve(t, store, Options{}))
	for _, command := range []string{"SET text 1", "HSET hash a 1", "ZADD zset 1 a", "RPUSH list a b", "SADD set a"} {
		c.do(command)
	}
	a := accessTo(New(store, Options{}))
	random := rand.New(rand.NewPCG(53, 1))
	words := []string{"text", "hash", "zset", "list", "set", "free", "1", "0", "a", "NX", "EX"}
	const keys = 6 // of the words
	for name, command := range commands {
		changed := false
		for tries := 0; tries < 10_000 && !changed; tries++ {
			args := make([]string, command.minArgs+random.IntN(3))
			for i := range args {
				args[i] = words[random.IntN(len(words))]
			}
			if len(args) > 0 {
				args[0] = words[random.IntN(keys)]
			}
			if !arityOK(args, command.minArgs, command.maxArgs) {
				continue
			}
			tx := &txn{access: a}
			if _, err := command.run(tx, args); err != nil {
				continue
			}
			changed = changed || tx.messages != nil
			for _, e := range tx.entries {
				changed = changed || e.change() != unchanged
			}
		}
		if reading := command.effect == reads; reading == changed || command.effect == 0 {
			t.Errorf("%s has the effect %d, and changes something: %v", name, command.effect, changed)
		}
	}
}

func TestReadOnlyScriptRefusesWhatWrites(t *testing.T) {
	c := dial(t, serve(t, newMemory(t), Options{}))
	c.expect("SET job me PX 30000", "+OK")
	for name, command := range commands {
		args := append([]string{"EVAL_RO", `return redis.call(unpack(ARGV))`, "0", name}, "job", "1", "1", "1")
		if command.maxArgs >= 0 {
			args = args[:4+min(command.maxArgs, 4)]
		}
		c.send(args)
		if got, rejected := c.receive(), "-ERR Write commands are not allowed from read-only scripts."; (got == rejected) != (command.effect != reads) {
			t.Errorf("%s: got %s", name, got)
		}
	}
	c.expect("GET job", "me")
}
