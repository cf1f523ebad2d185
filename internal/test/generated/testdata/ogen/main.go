// This program exercises the client that ogen generates.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/ogen-go/ogen/ogenerrors"

	"holdfast/internal/test/generated/client"
)

const key = "a/b#c?d%"

var (
	ctx   = context.Background()
	locks *client.Client
)

// noToken is the security source for servers without access control.
type noToken struct{}

func (noToken) Bearer(context.Context, client.OperationName) (client.Bearer, error) {
	return client.Bearer{}, ogenerrors.ErrSkipClientSecurity
}

func main() {
	var err error
	locks, err = client.NewClient(os.Getenv("HOLDFAST_SERVER"), noToken{})
	check(err)
	events := answer[*client.EventsOKRawTextEventStream](locks.Events(ctx, client.EventsParams{Prefix: client.NewOptString("a/")}))

	granted := answer[*client.Grant](lock("anna", 0))
	fmt.Println("anna has", granted.Tokens[0].Key)
	refused, _ := answer[*client.Refused](lock("ben", 0)).GetLocked()
	fmt.Println("ben is refused:", refused.Error, "by", refused.Blockers[0].UID)

	waited := make(chan *client.Grant)
	go func() { waited <- answer[*client.Grant](lock("ben", 30_000)) }()
	for len(list()) == 0 || len(list()[0].Waiters) == 0 {
	}
	unlocked := answer[*client.Unlocked](locks.Unlock(ctx, &client.UnlockRequest{UID: "anna", Tokens: granted.Tokens}))
	fmt.Println("anna unlocks", unlocked.Unlocked)
	version := (<-waited).Tokens[0].Version
	fmt.Println("ben has waited; the holder is", list()[0].Holders[0].UID)

	forced := answer[*client.Released](locks.ForceNamed(ctx, client.ForceNamedParams{Key: key, MaxVersion: client.NewOptInt64(int64(version))}))
	for _, hold := range forced.Released {
		fmt.Println("released by force:", hold.Key, "of", hold.UID)
	}
	fmt.Println("locks on the key:", len(list()))

	for lines := bufio.NewScanner(events.Response.Body); lines.Scan(); {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var event struct{ Type, Key, UID string } // ogen generates no decoder for its Event type
		check(json.Unmarshal([]byte(data), &event))
		fmt.Println("event:", event.Type, event.Key, event.UID)
		if event.Type == "forced" {
			return
		}
	}
}

func lock(uid client.UID, wait int) (client.LockRes, error) {
	request := &client.LockRequest{
		UID: uid, Keys: client.NewKeyLockRequestKeys(key), Exp: client.NewOptNilExp(60_000), Wait: client.NewOptNilInt(wait),
	}
	return locks.Lock(ctx, request, client.LockParams{})
}

func list() []client.Lock {
	return answer[*client.Page](locks.List(ctx, client.ListParams{Key: client.NewOptKey(key)})).Locks
}

// answer asserts that a response has the type T, and returns it. It exits if the response has
// another type.
func answer[T any](got any, err error) T {
	check(err)
	expected, ok := got.(T)
	if !ok {
		log.Fatalf("unexpected answer: %+v", got)
	}
	return expected
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
