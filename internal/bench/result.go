package bench

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// Result holds the measurements of a run. Latencies cover only successful calls.
type Result struct {
	Target string `json:"target"` // address of the service; set by the caller of Run
	Calls  string `json:"calls"`  // protocol, such as "stream" or "http"; set by the caller
	Conns  int    `json:"conns"`  // number of connections; set by the caller

	Clients int     `json:"clients"`
	Keys    Keys    `json:"keys"`
	Hold    float64 `json:"hold_ms"`
	Seconds float64 `json:"seconds"`

	Pairs     int     `json:"pairs"` // completed lock and unlock pairs
	PerSecond float64 `json:"pairs_per_second"`
	Lock      Latency `json:"lock_us"`
	Unlock    Latency `json:"unlock_us"`
	Fairness  Share   `json:"pairs_of_a_client"`

	// These fields are set only if the load has a rate.
	Rate       int  `json:"rate,omitempty"`
	Unfinished int  `json:"unfinished,omitempty"` // pairs that were in flight or queued at the end
	Overloaded bool `json:"overloaded,omitempty"` // the clients did not keep up with the rate

	Errors map[string]int `json:"errors"` // number of failed calls, by code
}

// Latency holds quantiles of the call latency, in microseconds.
type Latency struct {
	P50     float64 `json:"p50"`
	P99     float64 `json:"p99"`
	P999    float64 `json:"p99.9"`
	Longest float64 `json:"longest"`
}

// Share describes how evenly the completed pairs were distributed among the clients.
type Share struct {
	Smallest int     `json:"smallest"`
	Mean     float64 `json:"mean"`
	Largest  int     `json:"largest"`
}

// sum combines the measurements of all clients.
func sum(load Load, clients []*client) Result {
	r := Result{
		Clients: load.Clients, Keys: load.Keys, Hold: 1e3 * load.Hold.Seconds(), Seconds: load.Duration.Seconds(),
		Rate: load.Rate, Fairness: Share{Smallest: clients[0].pairs}, Errors: make(map[string]int),
	}
	var lock, unlock histogram
	for _, c := range clients {
		r.Pairs += c.pairs
		r.Fairness.Smallest = min(r.Fairness.Smallest, c.pairs)
		r.Fairness.Largest = max(r.Fairness.Largest, c.pairs)
		lock.merge(&c.lock)
		unlock.merge(&c.unlock)
		for code, n := range c.errors {
			r.Errors[code] += n
		}
	}
	r.Fairness.Mean = float64(r.Pairs) / float64(len(clients))
	r.PerSecond = float64(r.Pairs) / r.Seconds
	r.Lock, r.Unlock = latency(&lock), latency(&unlock)
	return r
}

// countUnfinished records the pairs that the end of the run cut off. The backlog is the number of
// pairs that were still waiting for a free client.
func (r *Result) countUnfinished(clients []*client, backlog int) {
	r.Unfinished = backlog
	for _, c := range clients {
		if c.unfinished {
			r.Unfinished++
		}
	}
	r.Overloaded = backlog > r.Pairs/100 // random arrivals cause a small backlog now and then
}

func latency(h *histogram) Latency {
	us := func(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e3 }
	return Latency{us(h.quantile(0.5)), us(h.quantile(0.99)), us(h.quantile(0.999)), us(h.longest)}
}

// Failed returns the number of failed calls.
func (r *Result) Failed() int {
	failed := 0
	for _, n := range r.Errors {
		failed += n
	}
	return failed
}

// Print writes the result to out, as one line of JSON if asJSON is set and as a table otherwise.
func (r *Result) Print(out io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(r)
	}
	keys, _ := r.Keys.MarshalText()
	fmt.Fprintf(out, "%s, %s\n%d clients, keys: %s, each held for %v ms, connections: %d, for %vs\n\n", r.Target, r.Calls, r.Clients, keys, r.Hold, r.Conns, r.Seconds)
	t := tabwriter.NewWriter(out, 0, 8, 2, ' ', tabwriter.AlignRight)
	row := func(cells ...string) { fmt.Fprintln(t, strings.Join(cells, "\t")+"\t") }
	row("ms", "p50", "p99", "p99.9", "longest")
	for _, l := range []struct {
		name string
		Latency
	}{{"lock", r.Lock}, {"unlock", r.Unlock}} {
		row(l.name, ms(l.P50), ms(l.P99), ms(l.P999), ms(l.Longest))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(out, "\npairs/s: %.0f\n", r.PerSecond)
	if r.Rate > 0 {
		fmt.Fprintf(out, "requested pairs/s: %d, unfinished at the end: %d\n", r.Rate, r.Unfinished)
	}
	if r.Overloaded {
		fmt.Fprintln(out, "overloaded: pairs arrived faster than they completed; lower --rate or raise --clients")
	}
	fmt.Fprintf(out, "pairs of a client: smallest %d, mean %.1f, largest %d\n", r.Fairness.Smallest, r.Fairness.Mean, r.Fairness.Largest)
	errors := "none"
	if len(r.Errors) > 0 {
		var counts []string
		for _, code := range slices.Sorted(maps.Keys(r.Errors)) {
			counts = append(counts, fmt.Sprintf("%s %d", code, r.Errors[code]))
		}
		errors = strings.Join(counts, ", ")
	}
	_, err := fmt.Fprintf(out, "errors: %s\n", errors)
	return err
}

// ms formats microseconds as milliseconds.
func ms(us float64) string { return fmt.Sprintf("%.3f", us/1e3) }
