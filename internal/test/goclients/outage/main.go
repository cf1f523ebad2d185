// Command outage sends pipelines with go-redis's default retries, while a test in package redischeck
// causes an outage. Each worker holds a lock, and sends its last write together with the release.
//
// The arguments are the server's address, its CA file, and the time over which the workers finish.
// The command prints a line once it holds the locks, and continues when its input is closed. It fails
// if a write was acknowledged although it ran without the lock, or if no write was acknowledged.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	workers = 20
	release = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// finish pipelines the write of result with the release of lock, and reports whether the lock was
// still held. If the server fails the write, finish resends the pipeline, as the manual allows. Some
// writes are therefore acknowledged even if a busy machine prolongs the outage.
func finish(ctx context.Context, client *redis.Client, lock, result string) (held bool, err error) {
	deadline := time.Now().Add(time.Minute)
	for {
		pipeline := client.Pipeline()
		written := pipeline.Set(ctx, result, "done", time.Hour)
		released := pipeline.Eval(ctx, release, []string{lock}, "mine")
		_, err := pipeline.Exec(ctx)
		_, writeFailed := errors.AsType[redis.Error](written.Err())
		if !writeFailed || time.Now().After(deadline) {
			return released.Val() == int64(1), err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func main() {
	ctx, spread := context.Background(), must(time.ParseDuration(os.Args[3]))
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(os.ReadFile(os.Args[2])))
	// After a timeout, go-redis resends even a pipeline that has succeeded, with any server. The long
	// timeout keeps a busy machine from causing that.
	options := redis.Options{Addr: os.Args[1], TLSConfig: &tls.Config{RootCAs: trusted}, ReadTimeout: time.Minute}

	outage := make(chan struct{})
	var running sync.WaitGroup
	var acknowledged, unlocked atomic.Int32
	for i := range workers {
		own := options
		client, lock, result := redis.NewClient(&own), fmt.Sprint("go-redis/lock/", i), fmt.Sprint("go-redis/result/", i)
		must(client.Set(ctx, lock, "mine", time.Hour).Result())
		running.Go(func() {
			<-outage
			time.Sleep(spread * time.Duration(i) / workers)
			held, err := finish(ctx, client, lock, result)
			if err != nil {
				log.Printf("%s: %v", lock, err)
				return
			}
			acknowledged.Add(1)
			if !held {
				unlocked.Add(1)
			}
		})
	}
	fmt.Println("locked")
	must(io.ReadAll(os.Stdin))
	close(outage)
	running.Wait()
	log.Printf("%d of %d acknowledged writes ran without the lock", unlocked.Load(), acknowledged.Load())
	if acknowledged.Load() == 0 {
		log.Fatal("no write was acknowledged, want at least one")
	}
	if unlocked.Load() > 0 {
		os.Exit(1)
	}
}
