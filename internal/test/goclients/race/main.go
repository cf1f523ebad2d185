// Command race is the Go counterpart of testdata/clients/race.py, using go-redis and redislock.
package main

import (
	"context"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
)

var release = redis.NewScript(`if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`)

// servers holds a client for each server. The current client is used until it fails.
type servers struct {
	clients []*redis.Client
	current int
}

func (s *servers) client() *redis.Client { return s.clients[s.current] }

// release releases the lock, and retries on the next server until one replies.
func (s *servers) release(ctx context.Context, value string) {
	for release.Run(ctx, s.client(), []string{"race"}, value).Err() != nil {
		s.current = (s.current + 1) % len(s.clients)
		time.Sleep(20 * time.Millisecond)
	}
}

func main() {
	logging.Disable()
	directory := os.Args[1]
	seconds, err := strconv.ParseFloat(os.Args[2], 64)
	if err != nil {
		panic(err)
	}
	s := &servers{}
	for _, address := range os.Args[3:] {
		s.clients = append(s.clients, redis.NewClient(&redis.Options{
			Addr: address, DialTimeout: time.Second, ReadTimeout: 5 * time.Second, MaxRetries: -1,
		}))
	}
	s.current = mathrand.IntN(len(s.clients))
	ctx := context.Background()
	counted, overlaps := 0, 0
	for end := time.Now().Add(time.Duration(seconds * float64(time.Second))); time.Now().Before(end); {
		value := rand.Text()
		mine, err := take(ctx, s.client(), value)
		if err != nil {
			s.release(ctx, value) // the lock may have been acquired anyway
		}
		if !mine {
			time.Sleep(5*time.Millisecond + mathrand.N(25*time.Millisecond))
			continue
		}
		if count(directory) {
			overlaps++
		}
		counted++
		s.release(ctx, value)
	}
	fmt.Println(counted, overlaps)
}

// take tries to acquire the lock, randomly using SET NX or redislock. Both are released by the same
// script.
func take(ctx context.Context, client *redis.Client, value string) (bool, error) {
	if mathrand.IntN(2) == 0 {
		return client.SetNX(ctx, "race", value, 30*time.Second).Result()
	}
	_, err := redislock.Obtain(ctx, client, "race", 30*time.Second, &redislock.Options{Token: value})
	if err == redislock.ErrNotObtained {
		return false, nil
	}
	return err == nil, err
}

// count increments the counter file in directory. It reports whether another client was doing the
// same concurrently.
func count(directory string) (overlap bool) {
	inside, file := filepath.Join(directory, "inside"), filepath.Join(directory, "count")
	overlap = os.Mkdir(inside, 0o700) != nil
	defer os.Remove(inside)
	text, _ := os.ReadFile(file) // missing until the first client writes it
	n, _ := strconv.Atoi(string(text))
	time.Sleep(mathrand.N(20 * time.Millisecond))
	if err := os.WriteFile(file, []byte(strconv.Itoa(n+1)), 0o600); err != nil {
		panic(err)
	}
	return overlap
}
