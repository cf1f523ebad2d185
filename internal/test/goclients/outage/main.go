// Command outage sends pipelines with go-redis's default retries, while a test in package redischeck
// causes an outage. Each worker holds a lock, and sends its last write together with the release.
//
// The arguments are the server's address, its CA file, and the time over which the workers finish.
// The command prints a line once it holds the locks, and continues when its input is closed. It fails
// if a write was acknowledged although it ran without the lock.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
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
			pipeline := client.Pipeline()
			pipeline.Set(ctx, result, "done", time.Hour)
			released := pipeline.Eval(ctx, release, []string{lock}, "mine")
			if _, err := pipeline.Exec(ctx); err != nil {
				return
			}
			acknowledged.Add(1)
			if released.Val() != int64(1) {
				unlocked.Add(1)
			}
		})
	}
	fmt.Println("locked")
	must(io.ReadAll(os.Stdin))
	close(outage)
	running.Wait()
	log.Printf("%d of %d acknowledged writes ran without the lock", unlocked.Load(), acknowledged.Load())
	if unlocked.Load() > 0 {
		os.Exit(1)
	}
}
