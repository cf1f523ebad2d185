package main

import (
	"context"
	"log"
	"net/url"
	"strings"
	"time"

	"holdfast"
	"holdfast/client"
)

// startSchedule runs the command "schedule"; schedule_scenario.py describes its arguments.
func startSchedule(locks *client.Client, name string, words []string) *work {
	ctx, cancel := context.WithCancel(context.Background())
	w := &work{name: name, giveUp: cancel, ended: make(chan error, 1)}
	cron, err := url.QueryUnescape(words[1])
	if err != nil {
		log.Fatal(err)
	}
	options := w.options(words[2:], nil)
	for _, word := range words[2:] {
		if late, found := strings.CutPrefix(word, "late="); found {
			options = append(options, client.LateAfter(milliseconds(late)))
		}
		if period, found := strings.CutPrefix(word, "catchup="); found {
			options = append(options, client.CatchUp(milliseconds(period)))
		}
	}
	job := func(ctx context.Context, tokens []holdfast.Token, at time.Time) error {
		w.say("works:" + tokens[0].Key + "@" + at.UTC().Format("2006-01-02T15:04"))
		select {
		case err := <-w.ended:
			if err == errLate {
				cancel()
				return nil
			}
			return err
		case <-ctx.Done():
			w.say("interrupted")
			return ctx.Err()
		}
	}
	go func() {
		if err := locks.Schedule(ctx, words[0], cron, job, options...); err != nil {
			log.Print(err)
			w.sayRejected(err)
			return
		}
		w.say("stopped")
	}()
	return w
}
