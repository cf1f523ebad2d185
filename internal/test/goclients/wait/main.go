// Command wait is the example of LOCK in docs/redis-compatibility.md.
package main

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/redis/go-redis/v9"
)

func main() {
	ctx := context.Background()
	client := redis.NewClient(&redis.Options{Addr: "localhost:6380"})
	mine, err := rand.Text(), error(redis.Nil)
	for err == redis.Nil { // not our turn yet
		err = client.Do(ctx, "LOCK", mine, 30000, 2000, "job:import").Err()
	}
	if err == nil {
		fmt.Println("importing")
		client.Do(ctx, "DELEX", "job:import", "IFEQ", mine)
	}
}
