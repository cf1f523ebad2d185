package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast"
	"holdfast/client"
	"holdfast/internal/test/freeport"
	"holdfast/internal/test/needs"
	"holdfast/internal/test/redistest"
)

// startEveryStore starts a server with the memory store, three nodes, and two servers on one Redis.
// Each server gets the given flags.
func startEveryStore(t *testing.T, flags ...string) map[string]*nodes {
	t.Helper()
	services := map[string]*nodes{"memory": {t: t}, "cluster": {t: t}, "Redis": {t: t}}
	add := func(service string, p *process) {
		c := services[service]
		p.args = append(p.args, flags...)
		p.start()
		c.all = append(c.all, p)
		c.until(p.id+" is ready", func() bool { return gaugeOf(p, "holdfast_ready") == 1 })
	}
	newServer := func(id string, store ...string) *process {
		address := freeport.Address(t)
		_, port, _ := net.SplitHostPort(address)
		p := &process{t: t, id: id, url: "http://" + address, args: append([]string{"serve", "-H", "127.0.0.1", "-p", port}, store...)}
		t.Cleanup(p.kill)
		return p
	}
	redis := redistest.Start(t)
	add("Redis", newServer("redis-a", "--redis-url", redis.URL()))
	add("Redis", newServer("redis-b", "--redis-url", redis.URL()))
	add("memory", newServer("memory", "-N"))
	first := newProcess(t, "a", "")
	add("cluster", first)
	add("cluster", newProcess(t, "b", first.url))
	add("cluster", newProcess(t, "c", first.url))
	services["cluster"].awaitAll()
	return services
}

// gaugeOf returns the value of a series in the metrics of p, or -1 if the value is unavailable.
func gaugeOf(p *process, series string) float64 {
	response, err := http.Get(p.url + "/metrics")
	if err != nil {
		return -1
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	match := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` (\S+)$`).FindSubmatch(text)
	if err != nil || match == nil {
		return -1
	}
	value, err := strconv.ParseFloat(string(match[1]), 64)
	if err != nil {
		return -1
	}
	return value
}

// highest returns the highest value of a series on any server, as the alert rules compute it.
func (c *nodes) highest(series string) float64 {
	value := -1.0
	for _, p := range c.all {
		value = max(value, gaugeOf(p, series))
	}
	return value
}

func TestOldestWaiterGaugeSkipsStandbys(t *testing.T) {
	needs.Long(t)
	t.Parallel()
	const oldest = "holdfast_oldest_waiter_seconds"
	for name, c := range startEveryStore(t) {
		locks := c.client(1, client.Options{Patience: testTimeout})
		if _, err := locks.Election("scheduler", client.Exp(time.Hour)).Campaign(t.Context()); err != nil {
			t.Fatal(err)
		}
		go locks.Election("scheduler").Campaign(t.Context())
		go locks.Election("scheduler").Lead(t.Context(), func(context.Context, holdfast.Token) error { return nil })
		run := exec.CommandContext(t.Context(), "holdfast", "run", "--server", c.all[0].url, "-k", "scheduler", "--note", "election: machine-2", "--", "true")
		if err := run.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { run.Wait() })
		c.until(name+": three standbys wait, and the gauge is 0", func() bool {
			return c.highest("holdfast_waiters") == 3 && c.highest(oldest) == 0
		})

		// An ordinary request counts, even behind the standbys.
		began := time.Now()
		go locks.Lock(t.Context(), holdfast.LockRequest{UID: "migration", Keys: holdfast.Keys("scheduler"), Wait: time.Hour})
		var waited float64
		c.until(name+": the gauge shows the stuck request", func() bool {
			waited = c.highest(oldest)
			return waited > 0.1
		})
		if limit := time.Since(began).Seconds(); waited > limit {
			t.Errorf("%s: the gauge is %v, want at most the %v seconds of the stuck request", name, waited, limit)
		}
	}
}

func TestStatusReportsANearlyFullTable(t *testing.T) {
	needs.Release(t) // a server reports the problem only after a minute
	t.Parallel()
	const problem = `holdfast_problems{code="table_nearly_full"}`
	services := startEveryStore(t, "--max-holds", "10")
	for _, c := range services {
		locks := c.client(1, client.Options{Patience: testTimeout})
		for i := range 8 {
			_, err := locks.Once(t.Context(), fmt.Sprint("event/", i), time.Hour, func(context.Context, []holdfast.Token) error { return nil })
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	time.Sleep(time.Minute)
	for name, c := range services {
		// A stall can interrupt the minute, which then starts again.
		for end := time.Now().Add(3 * testTimeout); c.highest(problem) != 1; time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Fatalf("%s: %s is %v, want 1", name, problem, c.highest(problem))
			}
		}
		for _, p := range c.all {
			c.until("status --check fails at "+p.id, func() bool {
				out, err := exec.Command("holdfast", "status", "--check", "--server", p.url).Output()
				return err != nil && strings.Contains(string(out), "see table_nearly_full in")
			})
		}
	}
}
