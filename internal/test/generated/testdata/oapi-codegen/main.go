// This program exercises the client that oapi-codegen generates.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"holdfast/internal/test/generated/client"
)

const key = "a/b#c?d%"

var (
	ctx   = context.Background()
	locks *client.ClientWithResponses
)

func main() {
	var err error
	locks, err = client.NewClientWithResponses(os.Getenv("HOLDFAST_SERVER"))
	check(err)
	events, err := locks.Events(ctx, &client.EventsParams{Prefix: pointer("a/")}) // EventsWithResponse would block until the stream ends
	check(err)

	granted := lock("anna", 0).JSON200
	fmt.Println("anna has", granted.Tokens[0].Key)
	refused, err := lock("ben", 0).JSON409.AsLocked()
	check(err)
	fmt.Println("ben is refused:", refused.Error, "by", refused.Blockers[0].Uid)

	waited := make(chan *client.LockResponse)
	go func() { waited <- lock("ben", 30_000) }()
	for len(list()) == 0 || len(list()[0].Waiters) == 0 {
	}
	unlocked, err := locks.UnlockWithResponse(ctx, client.UnlockRequest{Uid: "anna", Tokens: granted.Tokens})
	check(err)
	fmt.Println("anna unlocks", unlocked.JSON200.Unlocked)
	version := (<-waited).JSON200.Tokens[0].Version
	fmt.Println("ben has waited; the holder is", list()[0].Holders[0].Uid)

	forced, err := locks.ForceNamedWithResponse(ctx, &client.ForceNamedParams{Key: key, MaxVersion: &version})
	check(err)
	for _, hold := range forced.JSON200.Released {
		fmt.Println("released by force:", hold.Key, "of", hold.Uid)
	}
	fmt.Println("locks on the key:", len(list()))

	for lines := bufio.NewScanner(events.Body); lines.Scan(); {
		data, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var event client.Event
		check(json.Unmarshal([]byte(data), &event))
		fmt.Println("event:", event.Type, *event.Key, *event.Uid)
		if event.Type == "forced" {
			return
		}
	}
}

func lock(uid string, wait int) *client.LockResponse {
	request := client.LockRequest{Uid: uid, Exp: pointer(60_000), Wait: &wait}
	check(request.Keys.FromKey(key))
	answer, err := locks.LockWithResponse(ctx, nil, request)
	check(err)
	return answer
}

func list() []client.Lock {
	page, err := locks.ListWithResponse(ctx, &client.ListParams{Key: pointer(key)})
	check(err)
	return page.JSON200.Locks
}

func pointer[T any](value T) *T { return &value }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
