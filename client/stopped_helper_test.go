package client_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"holdfast"
	"holdfast/client"
)

// stoppedServer is the environment variable with the URL of the server, for the helper process.
const stoppedServer = "HOLDFAST_TEST_STOPPED_SERVER"

// stoppedExp is the TTL of the helper's hold. The helper is stopped for at least that long.
const stoppedExp = 600 * time.Millisecond

// runStopped is the helper process, which is stopped for a while. It reads its context at once
// when it continues, before any timer can fire.
func runStopped() {
	runtime.GOMAXPROCS(1)
	c, err := client.New(os.Getenv(stoppedServer))
	if err != nil {
		fmt.Println(err)
		return
	}
	held, err := c.Hold(context.Background(), holdfast.Keys("x"), client.Exp(stoppedExp))
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := held.Context()
	last := time.Now()
	fmt.Println("holding") // it may be stopped from here on
	for {
		for range 1000 {
			at := time.Now()
			if gap := at.Sub(last); gap >= stoppedExp { // a busy machine may cause shorter ones
				if ctx.Err() != nil && errors.Is(held.Err(), client.ErrLost) {
					fmt.Println("over:", context.Cause(ctx))
				} else {
					fmt.Println("after a gap of", gap, "the context says", ctx.Err())
				}
				return
			}
			last = at
		}
		runtime.Gosched() // let the extensions go out
	}
}
