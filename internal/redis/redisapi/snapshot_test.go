package redisapi

import (
	"strings"
	"testing"

	"holdfast/internal/locks/storeapi"
	"holdfast/internal/test/redistest"
)

// A client that reads two keys, between which another client moves a lock all the time, always sees it under one of them.
func TestSeveralKeysAreReadAtOneMoment(t *testing.T) {
	redis := redistest.Start(t)
	memory := newMemory(t)
	for name, services := range map[string][2]storeapi.Store{"memory": {memory, memory}, "Redis": {newOverRedis(t, redis), newOverRedis(t, redis)}} {
		t.Run(name, func(t *testing.T) {
			mover, reader := dial(t, serve(t, services[0], Options{})), dial(t, serve(t, services[1], Options{}))
			mover.expect("SET a 1 NX PX 60000", "+OK")
			stop, stopped := make(chan struct{}), make(chan struct{})
			go func() {
				defer close(stopped)
				for from, to := "a", "b"; ; from, to = to, from {
					select {
					case <-stop:
						return
					default:
						mover.send([]string{"EVAL", `redis.call("del", KEYS[1]) return redis.call("set", KEYS[2], 1, "NX", "PX", 60000)`, "2", from, to})
						if result := mover.receive(); result != "+OK" {
							t.Errorf("the lock was not moved: %s", result)
							return
						}
					}
				}
			}()
			for range 200 {
				for _, read := range []string{
					"EXISTS a b",
					`EVAL return~redis.call("exists",KEYS[1])+redis.call("exists",KEYS[2]) 2 a b`,
					`EVAL if~redis.call("exists","a")+redis.call("exists","b")~==~1~then~return~1~end~error("torn") 0`,
				} {
					words := strings.Fields(read)
					for i := range words {
						words[i] = strings.ReplaceAll(words[i], "~", " ")
					}
					reader.command("1", words...)
				}
				reader.send([]string{"MULTI"}, []string{"EXISTS", "a"}, []string{"EXISTS", "b"}, []string{"EXEC"})
				for range 3 {
					reader.receive()
				}
				if result := reader.receive(); result != "[0 1]" && result != "[1 0]" {
					t.Errorf("transaction: got %s", result)
				}
			}
			close(stop)
			<-stopped
		})
	}
}
