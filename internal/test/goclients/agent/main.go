// Command agent locks with redsync and go-redis, with the settings of docs/migrate-from-redis.md.
// It connects to LOCKS_URL, and executes the commands hold, job, release and count that
// internal/test/faults/agent_test.go describes.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

const defaultTTL = 30 * time.Second

func main() {
	options, err := redis.ParseURL(os.Getenv("LOCKS_URL"))
	if err != nil {
		log.Fatal(err)
	}
	options.MaxRetries = 60
	options.MinRetryBackoff, options.MaxRetryBackoff = 250*time.Millisecond, 250*time.Millisecond
	options.ConnMaxIdleTime = 5 * time.Second
	options.DialerRetries, options.DialerRetryTimeout = 60, 250*time.Millisecond
	locks := redsync.New(goredis.NewPool(redis.NewClient(options)))

	fmt.Println("started agent")
	releases := map[string]chan struct{}{}
	start := func(key string, ttl time.Duration) {
		release := make(chan struct{})
		releases[key] = release
		go func() {
			// redsync polls, so it needs many tries to get past the clients that wait in the queue.
			if err := hold(locks.NewMutex(key, redsync.WithExpiry(ttl), redsync.WithTries(300)), ttl, release); err != nil {
				fmt.Printf("failed %s %q\n", key, err)
				return
			}
			fmt.Println("released", key)
		}()
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch command, key := words[0], words[1]; command {
		case "hold":
			start(key, defaultTTL)
		case "job":
			ttl, err := time.ParseDuration(words[2] + "s")
			if err != nil {
				log.Fatal(err)
			}
			start(key, ttl)
		case "release":
			close(releases[key])
		case "count":
			fmt.Println("count", key, runtime.NumGoroutine())
		}
	}
}

// hold keeps the lock until release is closed. It retries a failed renewal while the lock is valid.
func hold(mutex *redsync.Mutex, ttl time.Duration, release <-chan struct{}) error {
	if err := mutex.Lock(); err != nil {
		return err
	}
	fmt.Println("granted", mutex.Name())
	for pause := ttl / 3; ; {
		select {
		case <-release:
			_, err := mutex.Unlock()
			if _, taken := errors.AsType[*redsync.ErrTaken](err); taken || errors.Is(err, redsync.ErrLockAlreadyExpired) {
				return fmt.Errorf("the release found the lock not held: %w", err)
			}
			return err
		case <-time.After(pause):
		}
		began := time.Now()
		extended, err := mutex.Extend()
		if took := time.Since(began); !extended || took > time.Second {
			log.Printf("the renewal of %s took %v; error: %v", mutex.Name(), took, err)
		}
		switch {
		case extended:
			pause = ttl / 3
		case time.Now().Before(mutex.Until()):
			pause = time.Second
		default:
			return fmt.Errorf("the lock has expired: %w", err)
		}
	}
}
